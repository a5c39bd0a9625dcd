// Refreshes the page every two seconds. Only the parts that have changed are replaced, so that open
// details, selected text and the scroll position are kept. Shows a warning while the monitor does not
// respond.
"use strict";
(() => {
  const silent = document.getElementById("silent");
  let shown = new Map();
  let answered = new Date();

  const parts = (page) => [...page.querySelector("main").children, page.getElementById("time")];
  const remember = (page) => new Map(parts(page).map((part) => [part.id, part.outerHTML]));

  function renew(page) {
    const fresh = remember(page);
    const open = new Set([...document.querySelectorAll("details[open]")].map((it) => it.id));
    const same = [...fresh.keys()].join() === [...shown.keys()].join();
    const changed = same ? parts(page).filter((it) => shown.get(it.id) !== fresh.get(it.id)) : [];
    if (same) {
      changed.forEach((part) => document.getElementById(part.id).replaceWith(part));
    } else {
      document.querySelector("main").replaceWith(page.querySelector("main"));
      document.getElementById("time").replaceWith(page.getElementById("time"));
    }
    open.forEach((id) => document.getElementById(id)?.setAttribute("open", ""));
    document.title = page.title;
    shown = fresh;
  }

  async function look() {
    if (document.hidden) return;
    try {
      const answer = await fetch("./" + location.search, { cache: "no-store", signal: AbortSignal.timeout(8000) });
      if (!answer.ok) throw new Error(answer.statusText);
      renew(new DOMParser().parseFromString(await answer.text(), "text/html"));
      answered = new Date();
      silent.hidden = true;
    } catch {
      document.getElementById("since").textContent = answered.toLocaleString();
      silent.hidden = false;
    }
  }

  shown = remember(document);
  document.addEventListener("visibilitychange", look);
  const again = () => look().finally(() => setTimeout(again, 2000));
  setTimeout(again, 2000);
})();
