// Live updates, previews, local times, focus and dragging. Every page also works without this script.
"use strict";

(() => {
  const back = document.querySelector("[data-back]");
  if (back) back.addEventListener("click", () => history.back());

  // Copies the text before the button. If the browser refuses, the text stays selected.
  document.addEventListener("click", async ({ target }) => {
    const button = target instanceof Element && target.closest("[data-copied]");
    if (!button) return;
    const text = button.previousElementSibling;
    getSelection().selectAllChildren(text);
    const copied = await navigator.clipboard?.writeText(text.textContent).then(() => true, () => false);
    if (copied) button.textContent = button.dataset.copied;
  });

  // Pages show local times, so a time that is entered without a zone is local, too.
  for (const part of document.querySelectorAll("[data-zoned]")) {
    const field = document.getElementById(part.dataset.zoned);
    field.form.addEventListener("submit", () => {
      const [, day, clock] = /^\s*(\d{4}-\d\d-\d\d)[ T](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)\s*$/.exec(field.value) ?? [];
      const east = -new Date(`${day}T${clock}`).getTimezoneOffset();
      if (!day || Number.isNaN(east)) return;
      // When the clocks change, an hour is missing or occurs twice. The server then asks for the zone.
      const hourAfter = (ms) => new Date(new Date(`${day}T${clock}`).getTime() + ms).getHours();
      if (hourAfter(0) !== Number(clock.slice(0, 2)) || hourAfter(0) === hourAfter(3600000)) return;
      field.value = `${day} ${clock}${east < 0 ? "-" : "+"}${new Date(Math.abs(east) * 60000).toISOString().slice(11, 16)}`;
    });
  }

  // The / key opens the search, unless a field has the focus.
  document.addEventListener("keydown", (event) => {
    const field = document.getElementById("find");
    const typing = event.target instanceof Element && event.target.closest("input, select, textarea");
    if (!field || typing || event.key !== "/" || event.ctrlKey || event.altKey || event.metaKey) return;
    event.preventDefault();
    field.focus();
    field.select();
  });

  // Filters the fields of a long form, and expands the sections that have matches.
  const filter = document.querySelector("[data-filter]");
  if (filter) {
    filter.closest("[data-filter-box]").hidden = false;
    const form = filter.form;
    const folds = [...form.querySelectorAll("details.advanced")].map((fold) => [fold, fold.open]);
    filter.addEventListener("keydown", (event) => {
      if (event.key === "Enter") event.preventDefault();
    });
    filter.addEventListener("input", () => {
      const wanted = filter.value.trim().toLowerCase();
      for (const field of form.querySelectorAll(".field")) {
        field.hidden = wanted !== "" && !(field.dataset.field + " " + field.textContent).toLowerCase().includes(wanted);
      }
      for (const [fold, open] of folds) fold.open = wanted === "" ? open : fold.querySelector(".field:not([hidden])") !== null;
    });
  }

  // Loads each selected file into the field with its name, and detects the encoding.
  const files = document.querySelector("[data-files]");
  if (files) {
    files.hidden = false;
    const decode = (bytes) => {
      const mark = (bytes[0] << 8) | bytes[1];
      if (mark === 0xfffe || mark === 0xfeff) return new TextDecoder(mark === 0xfffe ? "utf-16le" : "utf-16be").decode(bytes);
      try {
        return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
      } catch {
        return new TextDecoder("windows-1252").decode(bytes);
      }
    };
    const refusals = files.querySelector("[data-refusals]");
    const refuse = (reason, values) => {
      const text = files.querySelector(reason).content.textContent.trim();
      const line = Object.assign(document.createElement("p"), { className: "flash bad" });
      line.textContent = text.replace(/\{(\w+)\}/g, (_, name) => values[name]);
      refusals.append(line);
    };
    files.querySelector("input").addEventListener("change", async (event) => {
      refusals.replaceChildren();
      for (const file of [...event.target.files]) {
        const field = files.closest("form").querySelector(`[data-file="${CSS.escape(file.name)}" i]`);
        const limit = field?.dataset.limitKib;
        if (!field) refuse("[data-wrong-name]", { file: file.name });
        else if (file.size > limit * 1024) refuse("[data-too-large]", { file: file.name, limit });
        else field.value = decode(new Uint8Array(await file.arrayBuffer()));
      }
      // The control would otherwise list a refused file as chosen.
      if (refusals.firstChild) event.target.value = "";
    });
  }

  // luci writes all times in UTC, even within sentences. Quoted files and program output stay unchanged.
  const UTC_TIME = /(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d(?:\.\d{3})?) UTC/;
  const VERBATIM = "time, pre, code, textarea, option, svg, .diff, [data-given]";
  const language = document.documentElement.lang;
  const relative = new Intl.RelativeTimeFormat(language, { style: "short", numeric: "auto" });
  const zones = new Intl.DateTimeFormat(language, { timeZoneName: "short" });

  const showAge = (time) => {
    const ahead = Math.trunc((new Date(time.dateTime) - Date.now()) / 1000);
    // The clock of the browser may be a little behind.
    const seconds = ahead > 0 && ahead < 60 ? 0 : ahead;
    const [unit, size] = [["day", 86400, 172800], ["hour", 3600, 7200], ["minute", 60, 60], ["second", 1, 0]]
      .find(([, , from]) => Math.abs(seconds) >= from);
    const age = relative.format(Math.trunc(seconds / size), unit);
    if (time.dataset.age !== age) time.dataset.age = age;
  };

  const showLocalTimes = (root) => {
    const texts = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
    while (texts.nextNode()) {
      const text = texts.currentNode;
      const [utc, day, clock] = UTC_TIME.exec(text.data) ?? [];
      if (!utc || text.parentElement.closest(VERBATIM)) continue;
      const at = new Date(`${day}T${clock}Z`);
      if (Number.isNaN(at.getTime())) continue;
      const local = new Date(at - at.getTimezoneOffset() * 60000).toISOString();
      const zone = zones.formatToParts(at).find((part) => part.type === "timeZoneName").value;
      const time = document.createElement("time");
      time.dateTime = at.toISOString();
      time.textContent = `${local.slice(0, 10)} ${local.slice(11, 11 + clock.length)}`;
      time.title = `${zone} (${utc})`;
      if (text.data.trim() === utc) showAge(time);
      const rest = text.splitText(text.data.indexOf(utc));
      rest.deleteData(0, utc.length);
      rest.before(time);
    }
  };

  showLocalTimes(document.body);

  // The page shows local times, so a time field takes them, too. luci itself reads UTC.
  for (const input of document.querySelectorAll("input[data-local-time]")) {
    const zone = zones.formatToParts().find((part) => part.type === "timeZoneName").value;
    for (const label of input.labels) label.textContent = label.textContent.replace("UTC", zone);
    const typed = /^(\d{4}-\d\d-\d\d)(?:[ T](\d\d:\d\d(?::\d\d(?:\.\d+)?)?))?(Z?)$/;
    const read = (zone) => {
      const [, day, clock = "00:00", utc] = typed.exec(input.value.trim()) ?? [];
      const at = new Date(`${day}T${clock}${utc || zone}`);
      return Number.isNaN(at.getTime()) ? null : at;
    };
    const given = read("Z");
    if (given) input.value = new Date(given - given.getTimezoneOffset() * 60000).toISOString().slice(0, 19).replace("T", " ");
    input.form.addEventListener("formdata", ({ formData }) => {
      formData.set(input.name, read("")?.toISOString() ?? input.value);
    });
  }
  setInterval(() => document.querySelectorAll("time[data-age]").forEach(showAge), 5000);

  // A countdown starts from the seconds that luci sent, so the clock of the browser does not matter.
  const deadlines = new WeakMap();
  const countDown = () => {
    for (const seconds of document.querySelectorAll("[data-countdown] strong")) {
      if (!deadlines.has(seconds)) deadlines.set(seconds, performance.now() + seconds.textContent * 1000);
      const left = String(Math.max(0, Math.round((deadlines.get(seconds) - performance.now()) / 1000)));
      if (seconds.textContent !== left) seconds.textContent = left;
    }
  };
  countDown();
  document.addEventListener("redrawn", countDown);
  setInterval(countDown, 500);

  // An age counts on from what luci sent. Ages with the same beginning share one clock, so they never differ.
  const beginnings = new Map();
  const counted = new WeakSet();
  const countUp = () => {
    const units = document.querySelector("[data-units]")?.dataset.units.split("|");
    const ages = units ? [...document.querySelectorAll("[data-since]")] : [];
    for (const age of ages.filter((age) => !counted.has(age))) {
      counted.add(age);
      beginnings.set(age.dataset.since, Date.now() - age.dataset.elapsed);
    }
    const now = Date.now();
    for (const age of ages) {
      const all = Math.max(0, Math.floor((now - beginnings.get(age.dataset.since)) / 1000));
      const parts = { seconds: all % 60, minutes: Math.floor(all / 60) % 60, hours: Math.floor(all / 3600) };
      const text = units[(all >= 60) + (all >= 3600)].replace(/\{(\w+)\}/g, (_, unit) => parts[unit]);
      const shown = age.querySelector("strong");
      // luci counts in days from here on.
      if (parts.hours < 48 && shown.textContent !== text) shown.textContent = text;
    }
  };
  countUp();
  document.addEventListener("redrawn", (event) => event.target.querySelector("[data-since]") && countUp());
  setInterval(countUp, 500);

  // Selectors for an element and its ancestors. The ancestors distinguish equal buttons in different rows.
  const pathOf = (element) => {
    const path = [];
    for (let at = element; at; at = at.parentElement) {
      const name = ["data-test", "id", "href"].find((name) => at.hasAttribute(name));
      if (name) path.unshift(`[${name}="${CSS.escape(at.getAttribute(name))}"]`);
      else if (at === element) path.push(at.localName);
    }
    return path;
  };

  // If the element is gone or disabled, its row or panel gets the focus.
  const restoreFocus = (path) => {
    for (let length = path.length; length > 0; length--) {
      const [element, ambiguous] = document.querySelectorAll(path.slice(0, length).join(" "));
      if (!element || ambiguous) continue;
      if (element.tabIndex < 0) element.tabIndex = -1;
      element.focus({ preventScroll: true });
      if (document.activeElement === element) return;
    }
  };

  // After a form, and after its confirmation, the page returns to the same place.
  try {
    const key = `focus ${location.pathname}`;
    const last = JSON.parse(sessionStorage.getItem(key));
    const isReload = document.referrer.split("?")[0].endsWith(location.pathname);
    const isResult = isReload || document.getElementById("panel-flash");
    if (last && isResult) restoreFocus(last.path);
    if (last && isResult && !document.querySelector("[role=alert]")) scrollTo(0, last.top);
    sessionStorage.removeItem(key);
    document.addEventListener("submit", (event) => {
      if (event.target.method === "dialog") return;
      const path = pathOf(event.submitter ?? document.activeElement);
      sessionStorage.setItem(key, JSON.stringify({ path, top: scrollY }));
    });
  } catch {
    // The browser blocks session storage.
  }
  document.querySelector("[aria-invalid], [data-focus]")?.focus();

  // When a form changes, luci re-renders the page and the parts listed in data-updates are replaced.
  const TYPING_PAUSE_MS = 150;
  for (const form of document.querySelectorAll("form[data-updates]")) {
    const parts = () => form.dataset.updates.split(" ").flatMap((id) => document.getElementById(id) ?? []);
    const update = async (signal) => {
      const fields = new URLSearchParams(new FormData(form));
      const response = await (form.method === "post"
        ? fetch(form.action, { method: "POST", body: new URLSearchParams([["preview", "live"], ...fields]), signal })
        : fetch(`${form.action}?${fields}`, { signal }));
      if (!response.ok || response.redirected) return;
      const page = new DOMParser().parseFromString(await response.text(), "text/html");
      for (const part of parts()) {
        const focus = part.contains(document.activeElement) ? pathOf(document.activeElement) : [];
        part.replaceWith(page.getElementById(part.id) ?? "");
        restoreFocus(focus);
      }
    };
    let pending = null;
    form.addEventListener("input", () => {
      pending?.abort();
      pending = new AbortController();
      const { signal } = pending;
      // The parts stay grey if the request fails.
      for (const part of parts()) part.classList.add("outdated");
      setTimeout(() => update(signal).catch(() => {}), TYPING_PAUSE_MS);
    });
  }

  // Moving a node of a failover domain fills in the priority fields, which hold the actual values.
  const ranking = document.querySelector("[data-ranking]");
  if (ranking) {
    const form = ranking.closest("form");
    const member = (row) => row.querySelector("[type=checkbox]");
    const priority = (row) => row.querySelector("[name^=priority-]");
    // Moves the neighbour, because a moved element loses the focus and the pointer.
    const swap = (row, neighbour) => {
      if (!neighbour) return;
      if (neighbour === row.previousElementSibling) row.after(neighbour);
      else row.before(neighbour);
      member(row).checked = true;
      form.elements.ordered.checked = true;
      [...ranking.rows].forEach((other, index) => (priority(other).value = index + 1));
      document.getElementById("rank").textContent = `${priority(row).getAttribute("aria-label")}: ${priority(row).value}`;
      form.dispatchEvent(new Event("input"));
    };
    // Typed priorities take effect only in a prioritized domain.
    ranking.addEventListener("input", ({ target }) => {
      const typed = [...ranking.rows].filter((row) => member(row).checked).map((row) => priority(row).value.trim());
      const differ = new Set(typed.filter(Boolean)).size > 1;
      if (target.type !== "checkbox" && differ) form.elements.ordered.checked = true;
    });
    for (const element of form.querySelectorAll("[data-ranking-control]")) element.hidden = false;
    for (const row of ranking.rows) {
      const handle = row.querySelector(".handle");
      handle.addEventListener("keydown", (event) => {
        if (event.key !== "ArrowUp" && event.key !== "ArrowDown") return;
        event.preventDefault();
        swap(row, event.key === "ArrowUp" ? row.previousElementSibling : row.nextElementSibling);
      });
      handle.addEventListener("pointerdown", (event) => handle.setPointerCapture(event.pointerId));
      handle.addEventListener("pointermove", ({ pointerId, clientY }) => {
        if (!handle.hasPointerCapture(pointerId)) return;
        while (clientY < row.previousElementSibling?.getBoundingClientRect().bottom) swap(row, row.previousElementSibling);
        while (clientY > row.nextElementSibling?.getBoundingClientRect().top) swap(row, row.nextElementSibling);
      });
    }
  }

  const words = document.body.dataset;
  const url = words.live;
  const light = document.getElementById("link-state");
  if (!url || !window.EventSource) return;
  const waiting = new Map();

  const say = (kind, text) => {
    if (!light || light.dataset.kind === kind) return;
    light.dataset.kind = kind;
    light.textContent = text;
  };

  // An update waits while a field of its panel has the focus. Filters and selected rows do not delay it.
  const FIELD = "input:not([type=hidden], [type=radio], [type=search], [form=bulk]), select, textarea";
  const busy = (element) => {
    const active = document.activeElement;
    return active && element.contains(active) && active.matches(FIELD);
  };

  const replace = (id, html) => {
    const old = document.getElementById(id);
    if (!old) return;
    // A message that the user has closed returns only to report a failure.
    if (old.matches("dialog:not([open])") && !html.includes("toast bad")) return;
    if (busy(old)) {
      waiting.set(id, html);
      return;
    }
    waiting.delete(id);
    const open = [...old.querySelectorAll("details[open][id]")].map((details) => details.id);
    const kept = [...old.querySelectorAll("select[id], input[id]:not([type=hidden])")].map((field) => [field.id, field.value, field.checked]);
    const focus = old.contains(document.activeElement) ? pathOf(document.activeElement) : [];
    const template = document.createElement("template");
    template.innerHTML = html;
    const fresh = template.content.querySelector("#" + CSS.escape(id));
    if (!fresh) return;
    old.replaceWith(fresh);
    showLocalTimes(fresh);
    for (const details of open) document.getElementById(details)?.setAttribute("open", "");
    for (const [field, value, checked] of kept) {
      const element = document.getElementById(field);
      if (!element || !fresh.contains(element)) continue;
      element.value = value;
      if (checked !== undefined) element.checked = checked;
    }
    fresh.dispatchEvent(new Event("redrawn", { bubbles: true }));
    restoreFocus(focus);
  };

  document.addEventListener("focusout", () => {
    setTimeout(() => {
      for (const [id, html] of [...waiting]) replace(id, html);
    });
  });

  // luci sends a heartbeat every 5 s. Without it, the connection may be broken although the browser keeps it open.
  const SILENT_MS = 12000;
  const RETRY_MS = 3000;
  const ageText = document.getElementById("link-age");
  let source = null;
  let heard = Date.now();
  let tried = 0;
  let stopped = false;

  const age = () => {
    const seconds = Math.round((Date.now() - heard) / 1000);
    return seconds < 120 ? `${seconds} s` : `${Math.round(seconds / 60)} min`;
  };

  const fresh = () => {
    heard = Date.now();
    document.body.classList.remove("unlinked");
    say("ok", words.sayLive);
    ageText.textContent = "";
  };

  const stale = (text) => {
    document.body.classList.add("unlinked");
    say("bad", text);
    ageText.textContent = words.sayAge.replace("{age}", age());
  };

  // Browsers do not reopen a stream after an HTTP error. Only a permanent error ends the retries.
  const refused = async () => {
    const look = new AbortController();
    try {
      const answer = await fetch(url, { redirect: "manual", signal: look.signal });
      stopped = answer.type === "opaqueredirect" || (answer.status >= 400 && answer.status < 500 && answer.status !== 429);
    } catch {
      // luci is not responding yet.
    } finally {
      look.abort();
    }
  };

  const connect = () => {
    tried = Date.now();
    source?.close();
    // The page may have changed since it was loaded, so luci must send everything.
    const own = new EventSource(source ? url.replace(/&matrix=\d+/, "") : url);
    source = own;
    own.addEventListener("panel", (event) => {
      fresh();
      const part = JSON.parse(event.data);
      replace(part.id, part.html);
    });
    own.addEventListener("beat", fresh);
    own.onopen = fresh;
    own.onerror = () => {
      stale(words.sayWaiting);
      if (own.readyState === EventSource.CLOSED) refused();
    };
  };

  connect();
  setInterval(() => {
    const now = Date.now();
    const silent = now - heard > SILENT_MS;
    if (stopped) {
      stale(words.sayClosed);
    } else if (silent || source.readyState !== EventSource.OPEN) {
      if (silent) stale(words.sayWaiting);
      const patience = source.readyState === EventSource.CLOSED ? RETRY_MS : SILENT_MS;
      if (now - tried > patience) connect();
    }
  }, 1000);
})();
