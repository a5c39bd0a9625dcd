// Refreshes the page every two seconds, and marks it as outdated if that fails. Only the nodes that
// have changed are replaced, so that a click, the focus, selected text and open details are kept.
"use strict";
(() => {
  const INTERVAL = 2000;
  const TIMEOUT = 8000;
  const root = document.documentElement;
  let answered = Date.now();

  function update(old, fresh) {
    const children = [...fresh.childNodes];
    const isAlike = old.cloneNode().isEqualNode(fresh.cloneNode())
      && old.childNodes.length === children.length;
    if (isAlike) [...old.childNodes].forEach((child, index) => update(child, children[index]));
    else old.replaceWith(fresh);
  }

  // Identifies a control by its purpose. Its place may belong to another action after an update.
  const purpose = (it) => `${it.closest("[id]")?.id} ${it.tagName} ${it.getAttribute("href")}`;

  function show(page) {
    const focused = document.activeElement;
    const wanted = purpose(focused);
    for (const details of document.querySelectorAll("details[open]")) {
      page.getElementById(details.id)?.setAttribute("open", "");
    }
    for (const part of ["#outdated", "main", "footer"]) {
      update(document.querySelector(part), page.querySelector(part));
    }
    if (!focused.isConnected) {
      const controls = [...document.querySelectorAll("a, button, summary")];
      controls.find((it) => purpose(it) === wanted)?.focus({ preventScroll: true });
    }
    document.title = page.title;
    root.dataset.state = "current";
    answered = Date.now();
  }

  function markOutdated() {
    root.dataset.state = "outdated";
    document.title = document.querySelector("#outdated strong").textContent;
  }

  async function refresh() {
    // The computer may have slept. Hidden tabs get their timers late, which is no fault.
    if (!document.hidden && Date.now() - answered > INTERVAL + TIMEOUT) markOutdated();
    try {
      const options = { cache: "no-store", signal: AbortSignal.timeout(TIMEOUT) };
      const text = await (await fetch(location.href, options)).text();
      const page = new DOMParser().parseFromString(text, "text/html");
      // A proxy may answer with a page of its own.
      if (page.getElementById("outdated")) show(page);
      else markOutdated();
    } catch {
      markOutdated();
    }
  }

  root.dataset.state = "current";
  document.addEventListener("visibilitychange", refresh);
  document.addEventListener("freeze", markOutdated);
  const repeat = () => refresh().finally(() => setTimeout(repeat, INTERVAL));
  setTimeout(repeat, INTERVAL);
})();
