"""Plants additions in small crates, which the real rustdoc describes."""

import os
import subprocess
import tempfile
import unittest
from pathlib import Path

from .__main__ import compare
from .items import Workspace

RELEASED = """
pub struct Old { pub a: u8, b: u8 }
impl Old { pub fn a() {} }
#[non_exhaustive] pub enum Kind { A }
pub mod open { pub fn f() {} }
"""


class Surface(unittest.TestCase):
    def describe(self, crate: str, source: str) -> Workspace:
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        options = "-Zunstable-options --output-format=json --edition=2024 --cap-lints=allow"
        options += " --document-private-items --document-hidden-items"
        command = ["rustdoc", *options.split(), "--crate-name", crate, "-o", str(directory), "-"]
        environment = os.environ | {"RUSTC_BOOTSTRAP": "1"}
        subprocess.run(command, input=source, text=True, env=environment, check=True)
        return Workspace(directory)

    def reported(self, crate: str, source: str) -> list[str]:
        found = compare(self.describe(crate, RELEASED), self.describe(crate, source))
        return [line.split()[0].removeprefix(f"{crate}::") for line in found]

    def test_each_addition_to_a_closed_crate_is_reported(self) -> None:
        source = RELEASED.replace(" b:", " pub b:").replace("{ A }", "{ A, B(u8) }") + """
            impl Old { #[doc(hidden)] pub fn c() {} }
            mod private { pub struct D; pub mod all { pub const E: u8 = 0; } }
            pub use private::{D, all::*};
            #[doc(hidden)] pub mod hidden { pub fn f() {} }
            pub mod internal { pub fn visible() {} }
        """
        expected = ["D", "E", "Kind::B", "Old::b", "Old::c", "hidden", "internal"]
        self.assertEqual(self.reported("fence", source), expected)

    def test_a_closed_crate_may_grow_inside(self) -> None:
        source = RELEASED + """
            impl Old { pub(crate) fn c() {} fn d() {} }
            mod private { pub struct D; }
            #[doc(hidden)] pub mod internal { pub use crate::private::D; pub enum E {} }
        """
        self.assertEqual(self.reported("fence", source), [])

    def test_a_removal_is_reported(self) -> None:
        self.assertEqual(self.reported("totem", RELEASED.replace("pub fn f", "fn f")), ["open::f"])

    def test_new_types_of_a_library_must_be_able_to_grow(self) -> None:
        source = RELEASED + """
            pub fn new() {}
            pub struct Opaque { a: u8 }
            #[non_exhaustive] pub struct Marked { pub a: u8 }
            pub struct Plain { pub a: u8 }
            pub enum Closed { A }
        """
        self.assertEqual(self.reported("totem", source), ["Closed", "Plain"])
