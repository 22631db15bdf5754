// The table of nodes: one row for each, grouped by pool. It can be sorted and filtered, and a row opens to show its pods.

import { ask } from "./connection.js";
import { el, list, renew, write } from "./dom.js";
import { clock, failure, machineName, now, say, span, t } from "./words.js";

/**
 * @typedef {{ name: string, share: number, placeholder?: boolean }} Pod
 * @typedef {{ id: string, name: string, workload: string, phase: keyof typeof t.phase, load: number, price?: number,
 *   instance_type?: string, zone?: string, capacity_type?: string, why?: { text: string }, goes_at?: number,
 *   parts?: Pod[], more?: number }} Machine
 * @typedef {{ key: string, members: [string, Machine][], hasLoad: boolean,
 *   drawHeading: (header: HTMLElement) => void }} Group A pool with its machines, each under its key.
 * @typedef {{ key: string, machine: Machine, group: Group, name: string, load?: number }} Row
 * @typedef {{ explain: (subject: string, workload: string, name: string) => void, redraw: () => void,
 *   symbols: Record<string, string> }} Context
 * @typedef {keyof typeof t.columns} Column
 */

/** How many rows are shown at first, and how many each press of the button adds. More would slow the browser down. */
const PAGE_ROWS = 200;
/** With more nodes than this, those that need attention come first until the user sorts the table. */
const SORTED_BY_NAME_MAX = 30;
/** For how long the pods that were fetched for an open row are shown before they are fetched again. */
const PODS_MAX_AGE_MS = 5000;
/** The phases in the order in which they need attention. */
const PHASES = ["failed", "not_ready", "draining", "ending", "booting", "queued", "cordoned", "ready"];
const PHASES_WITH_NODE = ["ready", "cordoned", "draining", "not_ready"];
const collator = new Intl.Collator("en", { numeric: true });

/**
 * The value by which each column is sorted. It is undefined where it is unknown.
 * @type {Record<Column, (row: Row) => string | number | undefined>}
 */
const VALUES = {
  name: (row) => row.name,
  type: (row) => row.machine.instance_type,
  zone: (row) => row.machine.zone,
  capacity: (row) => row.machine.capacity_type,
  load: (row) => row.load,
  price: (row) => row.machine.price,
  status: (row) => 2 * PHASES.indexOf(row.machine.phase) + (row.machine.goes_at ? 0 : 1),
};

/** @type {{ column: Column, direction: 1 | -1 } | null} */
let chosenOrder = null;
let rowsMax = PAGE_ROWS;
/** @type {Map<string, { pods?: Pod[], error?: string, askedAt?: number }>} The open rows, by their key. */
const opened = new Map();

const filter = el("input", { type: "search", id: "node-filter" });
const [count, head, table, more] = [el("output", { className: "found" }), el("thead"), el("table"), el("button", { type: "button" })];
table.className = "nodes";

/** The filter and the number of matches, for the title of the card. */
export const tableControls = [filter, count];

/**
 * @param {HTMLElement} place
 * @param {Group[]} groups
 * @param {Context} context
 */
export function drawTable(place, groups, context) {
  if (!place.firstChild) place.append(table, more);
  Object.assign(filter, { placeholder: t.filter, ariaLabel: t.filter, oninput: context.redraw });
  more.onclick = () => {
    rowsMax += PAGE_ROWS;
    context.redraw();
  };

  // A column in which no node has a value is left out.
  const rows = rowsOf(groups);
  const all = /** @type {Column[]} */ (Object.keys(VALUES));
  const columns = all.filter((column) => rows.some((row) => VALUES[column](row) !== undefined));
  const order = chosenOrder ?? { column: rows.length > SORTED_BY_NAME_MAX ? "status" : "name", direction: 1 };

  const words = filter.value.toLowerCase().split(/\s+/).filter(Boolean);
  const matching = words.length ? rows.filter((row) => matches(row, words)) : rows;
  matching.sort((a, b) => compare(VALUES[order.column](a), VALUES[order.column](b), order.direction) || collator.compare(a.name, b.name));
  const shown = matching.slice(0, rowsMax);
  write(count, words.length ? t.matching(matching.length, rows.length) : "");
  write(more, t.showMore(matching.length - shown.length));
  more.hidden = shown.length === matching.length;

  // Pools without nodes come last, and are hidden by a filter.
  const visible = groups.filter((group) => shown.some((row) => row.group === group));
  if (!words.length) visible.push(...groups.filter((group) => !group.members.length));
  const byKey = new Map(visible.map((group) => [group.key, group]));

  renew(head, [columns, order, t.language], () => el("tr", null, columns.map((column) => sortHeader(column, order, context))));
  const make = (/** @type {string} */ key) => (key ? el("tbody", { className: "pool" }) : head);
  list(table, ["", ...byKey.keys()], make, (/** @type {HTMLElement} */ body, /** @type {string} */ key) => {
    const group = byKey.get(key);
    if (group) drawGroup(body, group, shown.filter((row) => row.group === group), columns, context);
  });
}

/**
 * One row for each machine. Its name loses the domain, unless that would make two names equal.
 * @param {Group[]} groups
 * @returns {Row[]}
 */
function rowsOf(groups) {
  /** @type {Row[]} */
  const rows = [];
  /** @type {Map<string, number>} */
  const uses = new Map();
  for (const group of groups) {
    for (const [key, machine] of group.members) {
      const fullName = machineName(machine.id);
      const name = /^[\d.]+$|:/.test(fullName) ? fullName : fullName.replace(/(?<=.)\..*/, "");
      uses.set(name, (uses.get(name) ?? 0) + 1);
      const hasLoad = group.hasLoad && PHASES_WITH_NODE.includes(machine.phase);
      rows.push({ key, machine, group, name, load: hasLoad ? machine.load : undefined });
    }
  }

  // Ray's nodes are named by their address, which several on one host share. The id tells them apart.
  for (const row of rows.filter(({ name }) => uses.get(name) !== 1)) {
    const { id, name } = row.machine;
    row.name = name === row.name ? `${name} (${id.slice(id.indexOf(":") + 1).slice(-12)})` : name;
  }
  return rows;
}

/**
 * Whether each word occurs in the row, in its pool's name, or in the name of one of its pods.
 * @param {Row} row
 * @param {string[]} words
 */
function matches({ machine, name, group }, words) {
  const pods = (machine.parts ?? []).map((pod) => pod.name);
  const values = [name, machine.name, group.key, machine.instance_type, machine.zone, machine.capacity_type, outlook(machine)];
  const text = [...values, ...pods].join(" ").toLowerCase();
  return words.every((word) => text.includes(word));
}

/**
 * Compares two values of a column. Unknown values come last in both directions.
 * @param {string | number | undefined} a
 * @param {string | number | undefined} b
 * @param {number} direction
 */
function compare(a, b, direction) {
  if (a === undefined || b === undefined) return Number(a === undefined) - Number(b === undefined);
  return direction * (typeof a === "number" && typeof b === "number" ? a - b : collator.compare(`${a}`, `${b}`));
}

/**
 * @param {Column} column
 * @param {{ column: Column, direction: number }} order
 * @param {Context} context
 */
function sortHeader(column, order, { redraw }) {
  const direction = order.column === column ? order.direction : 0;
  const onclick = () => {
    chosenOrder = { column, direction: direction === 1 ? -1 : 1 };
    redraw();
  };
  const [ariaSort, arrow] = [["descending", " ▼"], ["none", ""], ["ascending", " ▲"]][direction + 1];
  return el("th", { scope: "col", className: `cell-${column}`, ariaSort },
    el("button", { type: "button", className: "link", "data-key": `sort ${column}`, onclick }, t.columns[column], el("span", { "aria-hidden": "true" }, arrow)));
}

/**
 * Draws a pool's heading and its rows, with a row of pods below each open one.
 * @param {HTMLElement} body
 * @param {Group} group
 * @param {Row[]} rows
 * @param {Column[]} columns
 * @param {Context} context
 */
function drawGroup(body, group, rows, columns, context) {
  /** @type {Map<string, (line: HTMLElement) => void>} */
  const lines = new Map();
  lines.set("heading", (line) => {
    renew(line, columns, () => el("th", { scope: "rowgroup", colSpan: Math.max(1, columns.length) }, el("header")));
    group.drawHeading(/** @type {HTMLElement} */ (line.querySelector("header")));
  });
  for (const row of rows) {
    lines.set(`node ${row.key}`, (line) => drawRow(line, row, columns, context));
    if (opened.has(row.key)) lines.set(`pods ${row.key}`, (line) => drawPods(line, row, columns.length, context));
  }
  list(body, [...lines.keys()], () => el("tr"), (/** @type {HTMLElement} */ line, /** @type {string} */ key) => lines.get(key)?.(line));
}

/**
 * @param {HTMLElement} line
 * @param {Row} row
 * @param {Column[]} columns
 * @param {Context} context
 */
function drawRow(line, { key, machine, name, load }, columns, { explain, redraw, symbols }) {
  const isOpen = opened.has(key);
  const status = outlook(machine);
  const percent = load === undefined ? undefined : Math.round(load / 10);
  const { instance_type: type = "–", zone = "–", capacity_type: capacity = "–", phase } = machine;
  const price = machine.price === undefined ? t.unknown : (machine.price / 1e6).toFixed(machine.price < 50 ? 6 : 4);

  const toggle = () => {
    if (!opened.delete(key)) opened.set(key, {});
    redraw();
  };
  const cells = () => ({
    name: [
      el("button", { type: "button", className: "link toggle", "data-key": "toggle", ariaExpanded: `${isOpen}`, ariaLabel: t.details(name), onclick: toggle }),
      el("button", { type: "button", className: "link", "data-key": "name", title: machine.name, onclick: () => explain(machine.id, machine.workload, name) }, name),
    ],
    type, zone, capacity, price,
    load: percent === undefined ? "–" : [el("span", { className: "gauge", style: { "--share": `${Math.min(100, percent)}%` } }), `${percent}%`],
    status: [el("span", { "aria-hidden": "true", className: "symbol" }, symbols[phase]), status],
  });
  renew(line, [columns, name, type, zone, capacity, percent, price, phase, status, isOpen, t.language], () => {
    line.className = `machine ${phase}`;
    line.dataset.name = name;
    line.onclick = (event) => event.target instanceof HTMLButtonElement || toggle();
    const content = cells();
    return columns.map((column) => el(column === "name" ? "th" : "td", { className: `cell-${column}`, scope: column === "name" ? "row" : null }, content[column]));
  });
}

/**
 * The phase unless the node is simply ready, the planner's reason, and the earliest removal.
 * @param {Machine} machine
 */
function outlook({ phase, why, goes_at: removalAt }) {
  const parts = [];
  if (phase !== "ready" || !why) parts.push(t.phase[phase]);
  if (why) parts.push(say(why));
  if (removalAt) parts.push(removalText(removalAt));
  return parts.join(" · ");
}

/**
 * Says how long it is until a node's earliest removal.
 * @param {number} at
 */
export const removalText = (at) => (at > now() ? t.goesIn(span(at - now())) : t.goesAnyTime);

/**
 * Draws the whole status of a node, which its row may cut off, and its pods.
 * @param {HTMLElement} line
 * @param {Row} row
 * @param {number} colSpan
 * @param {Context} context
 */
function drawPods(line, { key, machine }, colSpan, { explain, redraw }) {
  // Ostler sends no pods with the nodes of a large cluster, and only the largest pods of a crowded node.
  const fetched = opened.get(key) ?? {};
  // Those of a past time cannot be fetched.
  const needsFetch = !clock.still && (!machine.parts || Boolean(machine.more));
  if (needsFetch && performance.now() - (fetched.askedAt ?? -Infinity) > PODS_MAX_AGE_MS) {
    fetched.askedAt = performance.now();
    fetchPods(machine).then((result) => {
      Object.assign(fetched, result);
      redraw();
    });
  }

  const pods = needsFetch ? (fetched.pods ?? machine.parts) : (machine.parts ?? []);
  const item = (/** @type {Pod} */ { name, share }) => el("li", null,
    el("button", { type: "button", className: "link", "data-key": name, onclick: () => explain(`pod:${name}`, machine.workload, name) }, name),
    ` ${Math.round(share / 10)}%`);
  line.className = "details";
  renew(line, [colSpan, outlook(machine), pods, fetched.error, t.language], () => el("td", { colSpan },
    el("p", null, outlook(machine)),
    pods?.length ? el("ul", null, pods.map(item)) : el("p", { className: "none" }, fetched.error ?? (pods ? t.noPods : t.loading))));
}

/**
 * @param {Machine} machine
 * @returns {Promise<{ pods?: Pod[], error?: string }>}
 */
async function fetchPods({ id, workload }) {
  try {
    const explanations = await ask(`api/v1/explain?${new URLSearchParams({ what: id, workload })}`);
    return { pods: explanations[0]?.pods ?? [], error: undefined };
  } catch (error) {
    return { error: failure(error) };
  }
}
