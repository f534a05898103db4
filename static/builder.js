// Sends the steps of a new service in the background, so that the page, the focus and passwords stay. Without this
// script, each step loads the page again.
"use strict";

(() => {
  const WAIT_MS = 30000;
  const TYPING_PAUSE_MS = 150;
  const byId = (id) => document.getElementById(id);
  const [form, outline, search, types] = ["builder", "outline", "q", "more-types"].map(byId);

  // A click is lost if its button moves before it is released.
  let released = Promise.resolve();
  form.addEventListener("pointerdown", ({ target }) => {
    if (!target.closest("button, summary, label, [type=checkbox]")) return;
    released = new Promise((resolve) => {
      for (const end of ["pointerup", "pointercancel"]) addEventListener(end, () => setTimeout(resolve), { once: true });
      setTimeout(resolve, 1000);
    });
  });

  const load = async (fields) => {
    const body = new URLSearchParams(fields);
    const response = await fetch(form.action, { method: "POST", body, signal: AbortSignal.timeout(WAIT_MS) });
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    await released;
    return page;
  };

  const redraw = (fresh) => {
    const old = byId(fresh.id);
    if (old.querySelector(".menu[open]")) fresh.querySelector(".menu").open = true;
    const accepted = old.querySelector(":checked")?.value;
    for (const box of fresh.querySelectorAll("[type=checkbox]")) box.checked = box.value === accepted;
    if (old.isEqualNode(fresh)) return;
    const active = old.contains(document.activeElement) && document.activeElement;
    old.hidden = fresh.hidden;
    old.replaceChildren(...fresh.childNodes);
    if (active) [...old.querySelectorAll(active.localName)].find((it) => it.value === active.value)?.focus();
  };

  // Returns the row that is new. A row is also drawn anew when its agent, and so its fields, have changed.
  const mergeRows = (page) => {
    const rows = [...page.getElementById("outline").children];
    const isSame = (one, other) => one.id === other.id && one.dataset.agent === other.dataset.agent;
    for (const old of [...outline.children]) if (!rows.some((row) => isSame(row, old))) old.remove();
    let added = null;
    rows.forEach((fresh, place) => {
      const row = byId(fresh.id) ?? fresh;
      if (row === fresh) added = row;
      else fresh.querySelectorAll("[data-redrawn]").forEach(redraw);
      row.dataset.depth = fresh.dataset.depth;
      if (outline.children[place] !== row) outline.insertBefore(row, outline.children[place] ?? null);
    });
    return added;
  };

  const takeStep = async (step) => {
    const [verb, id] = step.split(":");
    // A search needs no node, so it leaves the new resources out.
    const isNeeded = ([name, value]) => verb !== "search" || name !== "row" || form.elements[`${value}-ref`].value;
    const fields = [...new FormData(form)].filter(isNeeded);
    const page = await load([["step", step], ...fields.filter(([name]) => verb !== "search" || !name.endsWith("-parent"))]);
    if (!page.getElementById("outline")) {
      // The session has ended, or luci has another page to show.
      if (!id) return;
      form.append(Object.assign(document.createElement("input"), { type: "hidden", name: "step", value: step }));
      return form.submit();
    }
    if (verb === "search") return redraw(page.getElementById("matches"));
    const added = mergeRows(page);
    if (id) {
      for (const part of ["refusals", "unused", "matches"]) redraw(page.getElementById(part));
      search.value = "";
      types.open = false;
      if (byId("refusals").firstElementChild) return byId("refusals").scrollIntoView();
    }
    if (!id && !added) return;
    const row = added ?? byId(id);
    (added?.querySelector("[autofocus]") ?? row?.querySelector("summary") ?? form.querySelector(".first-types button")).focus();
    row?.scrollIntoView({ block: "nearest" });
  };

  // Each step is sent with the result of the one before.
  let queue = Promise.resolve();
  const waiting = [];
  const enqueue = (step) => {
    // A double click is one step.
    if (waiting.includes(step, step.includes(":") ? 0 : 1)) return;
    waiting.push(step);
    outline.ariaBusy = "true";
    queue = queue.then(async () => {
      byId("unreached").hidden = await takeStep(step).then(() => true, () => false);
      waiting.shift();
      if (waiting.length === 0) outline.ariaBusy = null;
    });
  };

  // The rows exist only in this page, and the Back button does not restore them.
  let isFinished = false;
  form.querySelector(".saving a").addEventListener("click", () => (isFinished = true));
  addEventListener("beforeunload", (event) => {
    if (!isFinished && outline.children.length > 0) event.preventDefault();
  });

  form.addEventListener("submit", (event) => {
    const button = event.submitter;
    isFinished = button.name !== "step" && !waiting.some((step) => step.includes(":"));
    if (isFinished) return;
    event.preventDefault();
    event.stopPropagation();
    button.closest(".menu")?.removeAttribute("open");
    if (button.name === "step") enqueue(button.value);
    else queue.then(() => byId("unreached").hidden && form.requestSubmit(button));
  });

  outline.addEventListener("change", ({ target }) => target.type !== "checkbox" && enqueue("check"));
  // The error was about the former value.
  outline.addEventListener("input", ({ target }) => {
    target.removeAttribute("aria-invalid");
    target.removeAttribute("aria-describedby");
    byId(`wrong-${target.id}`)?.remove();
  });

  let pause = null;
  search.addEventListener("input", () => {
    clearTimeout(pause);
    pause = setTimeout(enqueue, TYPING_PAUSE_MS, "search");
  });
  search.addEventListener("keydown", (event) => {
    if (event.key !== "Enter" || event.isComposing) return;
    event.preventDefault();
    clearTimeout(pause);
    enqueue("search");
    queue.then(() => byId("matches").querySelector("button")?.focus());
  });
  types.addEventListener("toggle", () => types.open && search.focus());
})();
