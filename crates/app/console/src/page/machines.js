// Machines, pool by pool: as a table, each as a bar that is filled by what runs on it, or all of them as a map.

import { el, list, renew } from "./dom.js";
import { drawMap, isDark, legend } from "./map.js";
import { drawTable, removalText, tableControls } from "./node_table.js";
import { clock, machineName, now, podName, price, say, span, t } from "./words.js";

/** More machines than this begin as a map. */
const TABLE_MAX = 1000;
/** More machines than this come without their pods, and so cannot be bars. */
const BARS_MAX = 200;
/** The most offerings whose failures are listed under their pool. */
const TROUBLES_MAX = 3;
export const SYMBOLS = { queued: "○", booting: "◐", ready: "●", not_ready: "!", cordoned: "⊘", draining: "↓", ending: "×", failed: "!" };
/** Reasons that the picture itself gives. */
const OBVIOUS = /^(starting|shutting down|in use|counts toward the target)$/;
let chosen = null;

export function drawMachines(place, { head, machines }, ask) {
  const views = machines.size <= BARS_MAX ? ["table", "bars", "map"] : ["table", "map"];
  const usual = clock.inTicks ? "bars" : machines.size <= TABLE_MAX ? "table" : "map";
  const view = views.includes(chosen) ? chosen : usual;
  place.parts ??= [el("h2"), el("div", { role: "group", className: "choice" }), el("div"), el("div", { className: "pools" }), el("div")];
  const [title, choice, table, pools, key] = place.parts;
  if (!place.firstChild) place.append(el("div", { className: "title" }, title, tableControls, choice), table, pools, key);
  place.redraw = () => drawMachines(place, { head, machines }, ask);
  const choose = (next) => () => { chosen = next; place.redraw(); };
  renew(title, t.language, () => t.machines);
  choice.ariaLabel = t.view;
  renew(choice, [view, views, t.language], () =>
    views.map((name) => el("button", { type: "button", "data-key": name, "aria-pressed": `${name === view}`, onclick: choose(name) }, t[name])));
  const kinds = ["polars", "ray", "kubernetes"].map((kind) => head.workloads.some((one) => one.kind === kind));
  renew(key, [view, kinds, isDark(), t.language], () => view === "map" && legend(kinds[1] || kinds[2], kinds[0]));

  const groups = byPool(head, machines, ask);
  for (const control of tableControls) control.hidden = view !== "table";
  if (view === "table") drawTable(table, [...groups.values()], { explain: ask, redraw: () => place.redraw(), symbols: SYMBOLS });
  else table.replaceChildren();
  list(pools, view === "table" ? [] : [...groups.keys()], () => el("section", { className: "pool" }), (section, key) => {
    const { members, hasLoad, drawHeading } = groups.get(key);
    section.parts ??= [el("header"), el("ul", { className: "machines" }), el("div", { className: "map" })];
    if (!section.firstChild) section.append(...section.parts);
    const [header, bars, map] = section.parts;
    drawHeading(header);
    [bars.hidden, map.hidden] = [view !== "bars", view !== "map" || !members.length];
    if (view === "map") return drawMap(map, members, machines.size, hasLoad, ask);
    const cards = new Map(members.sort(([a], [b]) => a.localeCompare(b, "en", { numeric: true })));
    list(bars, [...cards.keys()], () => el("li", { className: "machine" }), (card, id) => drawMachine(card, cards.get(id), hasLoad, ask));
  });
}

/** Pools in their order, then machines of none. The offerings of a pool are no groups of their own. */
function byPool(head, machines, ask) {
  const groups = new Map();
  const add = (key, pool) => {
    // Polars does not say how busy a worker is.
    const hasLoad = !head.workloads.some(({ name, kind }) => name === pool.workload && kind === "polars");
    const group = { key, pool, hasLoad, members: [], troubled: [] };
    group.drawHeading = (header) => renew(header, [pool, group.troubled, group.members.length, t.language], () => poolTitle(group, ask));
    groups.set(key, group);
  };
  const parent = (workload, offering) => groups.get(`${workload}/${offering.split("/")[0]}`);
  for (const pool of head.pools) {
    const group = !pool.has_slash_in_name && pool.name.includes("/") && parent(pool.workload, pool.name);
    if (!group) add(`${pool.workload}/${pool.name}`, pool);
    else if (pool.trouble || Number.isInteger(pool.cap)) group.troubled.push(pool);
  }
  for (const entry of machines) {
    // Pictures that earlier versions stored have only the offering.
    const { workload, pool: offering, pool_name: name = parent(workload, offering)?.pool.name ?? offering } = entry[1];
    const key = `${workload}/${name}`;
    if (!groups.has(key)) add(key, { name: name || t.others, workload });
    groups.get(key).members.push(entry);
  }
  for (const [key, { pool, members }] of groups) if (!members.length && !pool.max && pool.cap !== 0) groups.delete(key);
  return groups;
}

function poolTitle({ pool, members, troubled }, ask) {
  const known = pool.max !== undefined;
  const link = ({ name, workload }) => el("button", { type: "button", className: "link", "data-key": `pool ${name}`, onclick: () => ask(`pool:${name}`, workload, name) }, name);
  const cap = ({ cap }) => Number.isInteger(cap) && t.capped(cap);
  // A shadow's pools have no machines of their own, but show those of Karpenter.
  const machines = pool.machines || members.filter(([, machine]) => machine.phase !== "queued").length;
  return [
    el("h3", null, known ? link(pool) : pool.name),
    known && el("p", null, [pool.max && t.bounds({ ...pool, machines }), cap(pool), pool.each, pool.price ? t.perHour(price(pool.price)) : ""].filter(Boolean).join(" · ")),
    pool.trouble && el("p", { className: "trouble" }, say(pool.trouble)),
    ...troubled.slice(0, TROUBLES_MAX).map((offering) =>
      el("p", { className: "trouble" }, link(offering), " ", [cap(offering), offering.trouble && say(offering.trouble)].filter(Boolean).join(" · "))),
    troubled.length > TROUBLES_MAX && el("p", { className: "trouble" }, t.moreParts(troubled.length - TROUBLES_MAX)),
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
  return el("p", { className: "reason" }, say(why), goesAt && ` · ${removalText(goesAt)}`);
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
export const ticks = (machines) => !clock.tick && machines.size <= TABLE_MAX && [...machines.values()].some((one) => one.phase === "booting" || one.goes_at);
