// Machines, pool by pool: each a bar that is filled by what runs on it, or all of them as a map.

import { el, list, renew } from "./dom.js";
import { drawMap, isDark, legend } from "./map.js";
import { clock, machineName, now, podName, price, say, span, t } from "./words.js";

/** More machines than this begin as a map. */
const BARS_MAX = 60;
export const SYMBOLS = { queued: "○", booting: "◐", ready: "●", not_ready: "!", cordoned: "⊘", draining: "↓", ending: "×", failed: "!" };
/** Reasons that the picture itself gives. */
const OBVIOUS = /^(starting|shutting down|in use|counts toward the target)$/;
let chosen = null;

export function drawMachines(place, { head, machines }, ask) {
  const hasParts = machines.size <= 200;
  const view = hasParts ? (chosen ?? (machines.size <= BARS_MAX ? "bars" : "map")) : "map";
  place.parts ??= [el("div", { className: "title" }), el("div", { className: "pools" }), el("div")];
  if (!place.firstChild) place.append(...place.parts);
  const [title, pools, key] = place.parts;
  const choose = (next) => () => { chosen = next; drawMachines(place, { head, machines }, ask); };
  renew(title, [view, hasParts && machines.size > 8, t.language], () => [
    el("h2", null, t.machines),
    hasParts && machines.size > 8 && el("div", { role: "group", "aria-label": t.view, className: "choice" },
      ["bars", "map"].map((name) => el("button", { type: "button", "data-key": name, "aria-pressed": `${name === view}`, onclick: choose(name) }, t[name]))),
  ]);
  const kinds = ["polars", "ray", "kubernetes"].map((kind) => head.workloads.some((one) => one.kind === kind));
  renew(key, [view, kinds, isDark(), t.language], () => view === "map" && legend(kinds[1] || kinds[2], kinds[0]));
  const groups = byPool(head, machines);
  list(pools, [...groups.keys()], () => el("section", { className: "pool" }), (section, key) => {
    const { pool, members } = groups.get(key);
    section.parts ??= [el("header"), el("p", { className: "none" }), el("ul", { className: "machines" }), el("div", { className: "map" })];
    if (!section.firstChild) section.append(...section.parts);
    const [header, none, bars, map] = section.parts;
    const isOffering = !pool.has_slash_in_name && pool.name.includes("/") && groups.has(`${pool.workload}/${pool.name.split("/")[0]}`);
    section.classList.toggle("offering", isOffering);
    renew(header, [pool, t.language], () => poolTitle(isOffering ? { ...pool, max: 0 } : pool, ask));
    none.textContent = members.length || pool.machines ? "" : t.noMachines;
    [bars.hidden, map.hidden] = [view !== "bars", view !== "map" || !members.length];
    // Polars does not say how busy a worker is.
    const hasLoad = !head.workloads.some(({ name, kind }) => name === pool.workload && kind === "polars");
    if (view === "map") return drawMap(map, members, machines.size, hasLoad, ask);
    const cards = new Map(members.sort(([a], [b]) => a.localeCompare(b, "en", { numeric: true })));
    list(bars, [...cards.keys()], () => el("li", { className: "machine" }), (card, id) => drawMachine(card, cards.get(id), hasLoad, ask));
  });
}

/** Pools in their order, then machines of none. */
function byPool(head, machines) {
  const groups = new Map(head.pools.map((pool) => [`${pool.workload}/${pool.name}`, { pool, members: [] }]));
  for (const entry of machines) {
    const key = `${entry[1].workload}/${entry[1].pool}`;
    if (!groups.has(key)) groups.set(key, { pool: { name: entry[1].pool || t.others, workload: entry[1].workload }, members: [] });
    groups.get(key).members.push(entry);
  }
  for (const [key, { pool, members }] of groups) if (!members.length && !pool.max && pool.cap !== 0) groups.delete(key);
  return groups;
}

function poolTitle(pool, ask) {
  const known = pool.max !== undefined;
  return [
    el("h3", null, known ? el("button", { type: "button", className: "link", "data-key": "pool", onclick: () => ask(`pool:${pool.name}`, pool.workload, pool.name) }, pool.name) : pool.name),
    known && el("p", null, [pool.max && t.bounds(pool), Number.isInteger(pool.cap) && t.capped(pool.cap), pool.each, pool.price ? t.perHour(price(pool.price)) : ""].filter(Boolean).join(" · ")),
    pool.trouble && el("p", { className: "trouble" }, say(pool.trouble)),
  ];
}

const tints = new Map();

/** A colour for everything that belongs together: `small-1` and `small-2`. */
export function tint(name) {
  const kind = podName(name).replace(/-?\d+$/, "");
  if (!tints.has(kind)) tints.set(kind, tints.size % 4);
  return `tint${tints.get(kind)}`;
}

function drawMachine(card, machine, hasLoad, ask) {
  const left = machine.phase === "booting" ? coming(machine) : null;
  const countdown = machine.goes_at ? span(machine.goes_at - now()) : left?.text;
  if (card.machine === machine && card.countdown === countdown && card.language === t.language) return;
  Object.assign(card, { machine, countdown, language: t.language });
  const name = machineName(machine.id);
  const percent = Math.round(machine.load / 10);
  const isUp = ["ready", "cordoned", "draining", "not_ready"].includes(machine.phase);
  const focused = card.contains(document.activeElement) && document.activeElement.dataset.key;
  card.className = `machine ${machine.phase}`;
  card.dataset.name = name;
  card.replaceChildren(...[
    el("div", { className: "about" },
      el("button", { type: "button", className: "link", "data-key": "name", onclick: () => ask(machine.id, machine.workload, name) },
        el("span", { "aria-hidden": "true", className: "symbol" }, SYMBOLS[machine.phase]), name),
      machine.phase !== "ready" && el("span", { className: "phase" }, left ? left.text : t.phase[machine.phase]),
      machine.busy && el("span", { className: "busy" }, t.busy),
      isUp && hasLoad && el("span", { className: "load" }, t.used(percent))),
    (hasLoad || left) && bar(machine, left, ask),
    reason(machine),
  ].filter(Boolean));
  if (focused) card.querySelector(`[data-key="${CSS.escape(focused)}"]`)?.focus({ preventScroll: true });
}

/** Why it stays, and until when. */
function reason({ why, goes_at: goesAt }) {
  if (!why || OBVIOUS.test(why.text)) return null;
  return el("p", { className: "reason" }, say(why), goesAt && ` · ${t.goesIn(span(goesAt - now()))}`);
}

/** When a booting machine will be there, as far as that is known. */
function coming({ since, ready_at: readyAt }) {
  if (!readyAt) return { text: t.phase.booting, done: 0 };
  const left = readyAt - now();
  return { text: left > 0 ? t.readyIn(span(left)) : t.soon, done: Math.min(1, Math.max(0, 1 - left / (readyAt - since))) };
}

function bar(machine, left, ask) {
  if (left) return el("div", { className: "bar" }, el("div", { className: "progress", style: { "--done": `${left.done * 100}%` } }));
  const parts = machine.parts || [];
  if (!parts.length) {
    const filled = machine.load > 0 && el("div", { className: "fill", style: { "--share": `${machine.load / 10}%` } });
    return el("div", { className: "bar" }, filled || el("span", { className: "free" }, machine.phase === "ready" ? t.free : ""));
  }
  return el("ul", { className: "bar" },
    parts.map((part) => el("li", { style: { "--share": `${part.share / 10}%` } }, pod(part.name, part.placeholder, machine.workload, ask))),
    machine.more && el("li", { className: "more" }, t.moreParts(machine.more)));
}

/** A pod as a block that can be asked about. */
export function pod(name, isPlaceholder, workload, ask) {
  const short = isPlaceholder ? t.placeholder : podName(name);
  const className = `pod ${isPlaceholder ? "placeholder" : tint(name)}`;
  return el("button", { type: "button", className, title: name, ariaLabel: short, "data-key": name, onclick: () => ask(`pod:${name}`, workload, short) },
    el("span", null, short));
}

/** Do any of them change as time goes by? */
export const ticks = (machines) => !clock.tick && machines.size <= 200 && [...machines.values()].some((one) => one.phase === "booting" || one.goes_at);
