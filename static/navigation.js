// Menus, search suggestions, and the filter and arrow keys of lists. Every page also works without this script.
"use strict";

(() => {
  // A menu closes on a click elsewhere, and on Escape.
  const closeMenus = (except) => {
    for (const menu of document.querySelectorAll("details.menu[open]")) if (!menu.contains(except)) menu.open = false;
  };
  document.addEventListener("click", (event) => closeMenus(event.target));
  document.addEventListener("focusin", (event) => closeMenus(event.target));
  document.addEventListener("keydown", (event) => {
    if (event.key !== "Escape") return;
    event.target.closest("details.menu[open]")?.querySelector("summary").focus();
    closeMenus(null);
  });

  // The style sheet shows the pane of the address; screen readers need to know its tab.
  const markTab = () => {
    const tabs = [...document.querySelectorAll(".tabs:has(+ .panes) a[href^='#']")];
    const current = tabs.find((tab) => tab.hash === location.hash) ?? tabs[0];
    for (const tab of tabs) tab.ariaCurrent = tab === current ? "true" : null;
  };
  addEventListener("hashchange", markTab);
  markTab();

  // The search suggests the objects of the result page, and the pages and commands that this page links to.
  const TYPING_PAUSE_MS = 120;
  const SUGGESTIONS = 10;
  const find = document.getElementById("find");
  const list = document.getElementById("suggestions");
  const select = (option) => {
    for (const other of list.children) other.ariaSelected = String(other === option);
    if (option) find.setAttribute("aria-activedescendant", option.id);
    else find.removeAttribute("aria-activedescendant");
  };
  const suggest = (entries) => {
    list.replaceChildren(...entries.slice(0, SUGGESTIONS).map(([href, text, detail], index) => {
      const option = Object.assign(document.createElement("a"), { href, id: `suggestion-${index}`, tabIndex: -1 });
      option.role = "option";
      option.append(text, " ", Object.assign(document.createElement("small"), { textContent: detail }));
      return option;
    }));
    list.hidden = entries.length === 0;
    find.ariaExpanded = String(!list.hidden);
    select(list.firstElementChild);
  };
  const textOf = (element) => element.textContent.replace(/\s+/g, " ").trim();
  const search = async (signal) => {
    const wanted = find.value.trim().toLowerCase();
    if (wanted === "") return;
    const response = await fetch(`${find.form.action}?${new URLSearchParams({ q: wanted })}`, { signal });
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    const objects = [...page.querySelectorAll("#hits li")].map((hit) => {
      const link = hit.querySelector("a");
      link.remove();
      return [link.getAttribute("href"), textOf(link), textOf(hit)];
    });
    const commands = [...document.querySelectorAll(".nav-item, main .headline a, main .cluster-head a")]
      .map((link) => [link.href, [...link.childNodes].map((node) => node.data ?? "").join("").trim(), ""])
      .filter(([, text]) => text.toLowerCase().includes(wanted));
    const isExact = ([, text]) => text.toLowerCase() === wanted;
    const all = [...objects, ...commands].sort((one, other) => isExact(other) - isExact(one));
    if (document.activeElement === find) suggest(all);
  };
  let pending = null;
  find.role = "combobox";
  find.setAttribute("aria-controls", list.id);
  suggest([]);
  find.addEventListener("input", () => {
    pending?.abort();
    pending = new AbortController();
    const { signal } = pending;
    // Enter must not open a suggestion for an earlier text.
    select(null);
    if (find.value.trim() === "") suggest([]);
    setTimeout(() => search(signal).catch(() => {}), TYPING_PAUSE_MS);
  });
  find.addEventListener("keydown", (event) => {
    const current = list.querySelector("[aria-selected=true]");
    if (list.hidden || event.isComposing) return;
    if (event.key === "ArrowDown") select(current?.nextElementSibling ?? list.firstElementChild);
    else if (event.key === "ArrowUp") select(current?.previousElementSibling ?? list.lastElementChild);
    else if (event.key === "Escape") suggest([]);
    else if (event.key === "Enter" && current) current.click();
    else return;
    event.preventDefault();
  });
  list.addEventListener("mousedown", (event) => event.preventDefault());
  find.addEventListener("blur", () => suggest([]));

  // The rows of the overview or of a list are one tab stop; arrow keys move between them.
  const ROWS = ":is(.matrix, .listing) tbody tr[id]";
  const CONTROLS = "th > :is(a, input), .items > a, .state a, .cell > a, .offer, summary";
  const controlsOf = (row) => [...row.querySelectorAll(CONTROLS)].filter((control) => control.checkVisibility());
  const visibleRows = () => [...document.querySelectorAll(ROWS)].filter((row) => row.checkVisibility());
  let currentRow = null;
  const placeTabStop = () => {
    for (const stop of document.querySelectorAll(`${ROWS} [tabindex="0"]`)) stop.tabIndex = -1;
    const row = document.getElementById(currentRow);
    const first = (row?.checkVisibility() ? row : visibleRows()[0])?.querySelector("a");
    if (first) first.tabIndex = 0;
  };
  const prepare = (root) => {
    const filter = document.querySelector("#service-filter, #list-filter");
    if (!filter) return;
    filter.hidden = false;
    const wanted = filter.value.toLowerCase().split(/\s+/);
    for (const row of root.matches(ROWS) ? [root] : root.querySelectorAll(ROWS)) {
      const names = row.dataset.words ?? `${row.cells[0].textContent} ${row.cells[1].textContent} ${row.dataset.owner}`;
      row.hidden = !wanted.every((word) => names.toLowerCase().includes(word)) && !row.querySelector(":checked");
      for (const control of row.querySelectorAll(CONTROLS)) control.tabIndex = -1;
    }
    placeTabStop();
  };
  prepare(document.body);
  document.addEventListener("redrawn", (event) => prepare(event.target));
  document.addEventListener("input", (event) => event.target.closest("#panel-matrix, .listing") && prepare(document.body));
  document.addEventListener("keydown", (event) => {
    const row = event.target.closest(ROWS);
    if (!row || event.altKey || event.ctrlKey || event.metaKey) return;
    const step = { ArrowDown: 1, ArrowRight: 1, ArrowUp: -1, ArrowLeft: -1 }[event.key];
    const isVertical = event.key === "ArrowDown" || event.key === "ArrowUp";
    const menu = event.target.closest("details[open]");
    const after = (all, one) => all[all.indexOf(one) + step];
    let next;
    if (menu && isVertical) {
      next = after([...menu.querySelectorAll("summary, a, button:enabled")], event.target);
    } else if (isVertical) {
      const other = after(visibleRows(), row);
      const column = event.target.closest("th, td").cellIndex;
      const controls = other ? controlsOf(other) : [];
      const columnOf = (control) => control.closest("th, td").cellIndex;
      next = controls.find((control) => columnOf(control) === column && control.tagName === event.target.tagName)
        ?? controls.findLast((control) => columnOf(control) <= column);
    } else if (step) {
      next = after(controlsOf(row), menu?.querySelector("summary") ?? event.target);
    } else if (event.key === "Home" || event.key === "End") {
      next = visibleRows().at(event.key === "Home" ? 0 : -1).querySelector("a");
    } else {
      return;
    }
    event.preventDefault();
    next?.focus();
  });
  // Tab leaves the table from any of its controls, and returns to the same row.
  document.addEventListener("focusin", (event) => {
    const row = event.target.closest(ROWS);
    if (!row) return;
    currentRow = row.id;
    placeTabStop();
  });
})();
