//! Aligns the cells of a table. Widths count characters, as scripts that cut columns do.

/// One line for each row, with two blanks after each column. `is_right` selects the columns that
/// are right-aligned.
pub(crate) fn align<const N: usize>(rows: &[[String; N]], is_right: [bool; N]) -> Vec<String> {
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max();
    let widths: [usize; N] = std::array::from_fn(|column| width(column).unwrap_or_default());
    let line = |row: &[String; N]| {
        let cells = row.iter().zip(widths).zip(is_right).map(|((cell, width), is_right)| {
            if is_right { format!("{cell:>width$}  ") } else { format!("{cell:width$}  ") }
        });
        cells.collect()
    };
    rows.iter().map(line).collect()
}
