// Everything that the page says by itself, in two languages, and how it writes numbers and times.

import { japanese } from "./japanese.js";

const s = (n) => (n === 1 ? "" : "s");
const english = {
  locale: "en", language: "日本語", languageName: "Switch to Japanese",
  theme: { auto: "Theme: system", light: "Theme: light", dark: "Theme: dark" },
  about: (version) => `version ${version}`, demo: "a simulated cluster, scaled by the real engine",
  link: { connecting: "connecting …", live: "live", lost: "not connected, retrying", token: "token required", wrong: "wrong token" },
  ready: "Nodes", coming: "Booting", waits: "Pending", price: "Cost per hour", troubled: "Problems", leaving: "Leaving",
  machines: "Nodes", table: "Table", bars: "Bars", map: "Map", view: "Show nodes as",
  bounds: (pool) => `${pool.machines} of ${pool.min === pool.max ? pool.max : `${pool.min}–${pool.max}`}`,
  perHour: (price) => `${price} per hour`,
  used: (percent) => `${percent}% used`, free: "empty", others: "Not managed by Ostler",
  goesIn: (span) => `removed in ${span} at the earliest`, goesAnyTime: "may be removed at any time",
  columns: { name: "Name", type: "Type", zone: "Zone", capacity: "Capacity", load: "Used", price: "Per hour", status: "Status" },
  filter: "Filter", matching: (n, all) => `${n} of ${all}`, showMore: (n) => `Show more (${n} left)`, unknown: "unknown",
  details: (name) => `Details of ${name}`, noPods: "No pods are listed.", unpriced: (n) => `+ ${n} unknown`,
  resources: { CPU: "CPU used", memory: "Memory used", GPU: "GPU used" },
  phase: { queued: "waiting to launch", booting: "booting", ready: "ready", not_ready: "not ready", cordoned: "cordoned",
    draining: "draining", ending: "shutting down", failed: "failed" },
  readyIn: (span) => `ready in ${span}`, soon: "ready soon", moreParts: (n) => `+${n}`,
  mapHelp: (n) => `Map of ${n} nodes. Use the arrow keys to move, and Enter to see why.`,
  waiting: "Pending", noneWaiting: "Nothing is waiting.", since: (span) => `for ${span}`, just: "just now",
  verdict: { impossible: "fits no node", no_room: "no room at the moment", ignored: "waiting for something else",
    node_coming: "a new node is coming", fits: "will be scheduled soon", new: "not checked yet", missing: "requested, but not launched" },
  workers: (n) => `${n} worker${s(n)}`, busy: "in use",
  size: (percent) => `takes ${percent}% of a node`,
  journal: "What happened", nothingYet: "Nothing has happened yet.", search: "Search", all: "All details",
  kind: "Show", kinds: { "": "Everything", coming: "Launches", leaving: "Removals", refused: "Refusals", trouble: "Problems", action: "Actions" },
  found: (n) => `${n} entr${n === 1 ? "y" : "ies"}`, tick: (n) => `t=${n}`,
  why: "Why?", close: "Close", loading: "Asking …", history: "History", facts: "Facts", gone: "It no longer exists.",
  placeholder: "placeholder", removePod: "Remove this pod",
  span: (value, unit) => `${value} ${unit}`, units: { s: "s", min: "min", h: "h", d: "d" },
  ticks: (n) => `${n} tick${s(n)}`,
  worlds: "Worlds", add: { small: "Small pod", medium: "Medium pod", large: "Large pod", huge: "Pod that fits no node" },
  remove: "Remove a pod", step: "Step", run: "Run", pause: "Pause", again: "Start over",
  clockPaused: "The simulation is paused. Press Run to start it, or Step to advance it once.",
  rules: (boot, threshold) => `A node takes ${boot} to boot. Below the threshold of ${threshold}% utilization, it is a candidate for removal.`,
  world: {
    cluster: ["A shop", "Ostler's defaults, with a choice of instance types. Press Run: the load falls, and Ostler closes nodes to new pods, removes them, and replaces some with cheaper ones. A PodDisruptionBudget keeps the database's nodes. Each step is a minute."],
    tutorial: ["Tutorial", "Four small pods fill a node. Add a fifth: it waits until Ostler has checked that a new node would help, and that node has booted. Then remove pods: a node is removed once its pods fit elsewhere."],
    layers: ["Three layers", "Change the load. Load decides how many pods there are, pending pods decide how many nodes there are, and neither layer knows the other."],
    placeholders: ["Room to spare", "Work comes in bursts. Placeholder pods keep room for it and leave at once when it comes. Try different numbers: what does a shorter wait cost?"],
    fragmentation: ["Fragmentation", "Every node has room left. Add a medium pod: there is enough room in total, but not on any single node."],
    "sold-out": ["Sold out", "The cheap nodes come first. Once the cloud has no more of them, Ostler takes the other pool at once and tries the cheap one again later."],
  },
  dial: { load: (n) => `Load: ${n} requests per second`, placeholders: (n) => `Placeholder pods: ${n}`, stock: (n) => `Cheap nodes in stock: ${n}` },
  figure: { load: "requests per second", replicas: "pods wanted", running: "pods running", nodes: "nodes" },
  time: "History", timeSpan: "Time span", spans: { hour: "Hour", day: "Day", month: "30 days" }, lookBack: "Point in time",
  present: "now", asItWas: (moment) => `as it was at ${moment}`, back: "Back to now",
  charts: { machines: "Nodes", waits: "Pending", wait: "Waiting time", price: "Cost per hour" },
  spent: (price) => `${price} in total`, waited: (median, most) => `p50 ${median} · p95 ${most}`,
  days: "Cost and evictions of the last 7 days", dayHeads: ["Day (UTC)", "Pool", "Cost", "Evictions"], total: "Total",
  older: "Older", soldOut: "sold out", refusals: "Refused launches", advice: "What would change this", capped: (n) => `capped at ${n}`,
  token: "API token", signIn: "Sign in", adminToken: "Admin token", maximum: "Maximum number of nodes", cancel: "Cancel",
  emptyLog: "The log is empty.", noLog: "Ostler has no log of this machine. Its provider may have one.",
  noActions: "Actions are off. Set api.admin_token_file to turn them on.", errors: {}, failed: (detail) => detail,
  actions: {
    pause: ["Pause scaling", "Ostler launches and removes no nodes until you resume. Drains of Kubernetes nodes stop. Launches and Ray drains in progress finish. Spot interruptions are not handled."],
    pause_disruption: ["Pause disruption", "Ostler begins no voluntary drain until you resume, and drains of Kubernetes nodes stop. Pending work still gets nodes, and spot interruptions are still handled."],
    resume: ["Resume scaling", "Ostler launches and removes nodes again."],
    drain: ["Drain", "The node takes no new work and is terminated once it is empty. Pods are evicted; Ray tasks may finish. You cannot undo this."],
    protect: ["Protect", "Ostler does not scale this node down until you remove the protection."],
    unprotect: ["Remove protection", "Ostler may remove the node right away if nothing needs it."],
    cap: ["Set cap", "This lowers the maximum of the pool. Nodes above it are drained, even busy ones.",
      "This lowers the maximum of the pool. Workers above it stay until the scheduler asks for fewer."],
    uncap: ["Remove cap", "The pool may grow to its configured maximum again."],
    log: ["Show log", "Logs may contain sensitive data, so they need the admin token."],
  },
  trials: "Cost and waiting time", setting: "Placeholders", wait: "Average wait per pod", cost: "Cost per hour",
};

let language = localStorage.getItem("language") || (navigator.language.startsWith("ja") ? "ja" : "en");

/** What the page says, in the chosen language. */
export let t = language === "ja" ? japanese : english;

/** What Ostler says, in the chosen language: `{text, ja}`, or a string that has only one form. */
export function say(said) {
  const text = typeof said === "string" ? said : (language === "ja" ? said.ja : undefined) ?? said.text;
  return (clock.tick ? inDemo(text) : text).replaceAll("`", "");
}

/** A demo counts in ticks and numbers its nodes. Its apps have one pod each, so the number after a pod's name says nothing. */
function inDemo(text) {
  const numbered = new Map([...names].flatMap(([id, name]) => [[name, id], [id.slice(id.indexOf(":") + 1), id]]));
  const seconds = { h: 3600, 時間: 3600, min: 60, 分: 60, s: 1, 秒: 1 };
  const length = (found) => [...found.matchAll(/([\d.]+) (\S+)/g)].reduce((sum, [, value, unit]) => sum + value * seconds[unit] * 1000, 0);
  return text.replace(/[\w-]+/g, (word) => (numbered.has(word) ? machineName(numbered.get(word)) : word))
    .replace(/(?<=\w)-\d{5}\b/g, (number) => (clock.inTicks ? "" : number))
    .replace(/refused, as the scenario says .*\((out_of_capacity|在庫切れ)\)/, t.soldOut)
    .replace(/the threshold|しきい値/, (word) => `${word} (${clock.threshold}%)`)
    .replace(/[\d.]+ (?:(?:h|min|s)\b|時間|分|秒)(?: \d+ (?:(?:min|s)\b|分|秒))?/g, (found) => span(length(found)));
}

/** Why a request failed. */
export const failure = (error) => t.errors[error.code] ?? t.failed(error.message.replaceAll("`", ""));

export function switchLanguage() {
  language = language === "ja" ? "en" : "ja";
  localStorage.setItem("language", language);
  applyLanguage();
}

export function applyLanguage() {
  t = language === "ja" ? japanese : english;
  document.documentElement.lang = language;
}

/** The clock of the cluster. In a demo it stands still between two ticks. */
export const clock = { at: 0, heard: 0, begin: 0, tick: null, inTicks: false, threshold: null, still: false };
export const now = () => (clock.tick || clock.still ? clock.at : clock.at + (performance.now() - clock.heard));

/** A length of time in its largest unit, or in ticks. */
export function span(ms) {
  if (clock.inTicks) return t.ticks(Math.max(0, Math.ceil(ms / clock.tick)));
  const seconds = Math.max(0, Math.round(ms / 1000));
  const [value, unit] = seconds < 100 ? [seconds, "s"] : seconds < 6000 ? [Math.round(seconds / 60), "min"]
    : seconds < 172800 ? [Math.round(seconds / 3600), "h"] : [Math.round(seconds / 86400), "d"];
  return t.span(value, t.units[unit]);
}

const DAY_MS = 20 * 3600_000;

/** A point in time, as the journal shows it. */
export function moment(at) {
  if (clock.tick) return t.tick(Math.max(0, Math.ceil((at - clock.begin) / clock.tick)));
  const date = now() - at > DAY_MS ? { month: "short", day: "numeric" } : {};
  return new Date(at).toLocaleString(language, { ...date, hour: "2-digit", minute: "2-digit", second: "2-digit", hour12: false });
}

/** With two digits after the point, or as many as it takes to see something. */
export function price(millionths) {
  const amount = millionths / 1e6;
  return amount > 0 && amount < 0.01 ? `${Number(amount.toPrecision(2))}` : amount.toFixed(2);
}

/** A short name: without the namespace, and without what controllers and launches add. */
export function podName(name) {
  return name.slice(name.indexOf("/") + 1).replace(/-\d{5}$/, "").replace(/-[a-z0-9]{6,10}-[a-z0-9]{5}$/, "");
}

/** What machines are called, by id; also those that are gone. */
export const names = new Map();

/** The tutorial's worlds number their machines. Elsewhere a machine has the name that `ostler explain` accepts. */
export function machineName(id) {
  const number = clock.inTicks && /:i-.*-(\d+)$/.exec(id);
  return number ? `node-${number[1]}` : names.get(id) || id.slice(id.indexOf(":") + 1);
}
