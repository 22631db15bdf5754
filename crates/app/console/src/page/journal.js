// What was decided and why, newest first.

import { ask } from "./connection.js";
import { el, renew, write } from "./dom.js";
import { clock, machineName, moment, podName, say, t } from "./words.js";

const SHOWN_MAX = 100;
/** Entries that Ostler finds at one time. */
const FOUND_MAX = 200;
const TYPING_MS = 200;
/** Steps on the way that matter only to whoever looks closely. */
const DETAILS = new Set(["launch_turn", "machine_appeared", "machine_renamed", "install_begins", "node_draining", "node_drained",
  "machine_left_over", "drain_left_over", "node_replaced"]);
const SIGNS = [
  { codes: /^launch_(refused|given_up|unanswered|vanished)|^pool_rests/, mark: "!", kind: "refused" },
  { codes: /^infeasible|failed|overdue|lost|dead|vanished|illegal|rejected|never/, mark: "!", kind: "trouble" },
  { codes: /^action$/, mark: "›", kind: "action" },
  { codes: /^launch_/, mark: "+", kind: "coming" },
  { codes: /^node_joined/, mark: "✓", kind: "ready" },
  { codes: /^removed|^disruption$|^evicted$|^pod_left$/, mark: "−", kind: "leaving" },
  { codes: /^/, mark: "·", kind: "" },
];
const sign = (line) => SIGNS.find(({ codes }) => codes.test(line.code));

export function drawJournal(place, { log, pools }) {
  if (!place.firstChild) begin(place);
  const { search, kind, details, output, refusals, lines, older } = place.parts;
  const wanted = search.value.trim().toLowerCase();
  const matches = (line) => (details.checked || !DETAILS.has(line.code)) && (!kind.value || sign(line).kind === kind.value) && (!wanted || text(line).toLowerCase().includes(wanted));
  const matching = once(place.found ?? log).filter(matches);
  const shown = place.found ? matching : matching.slice(0, SHOWN_MAX);
  place.names.forEach((name) => name());
  const said = wanted ? t.found(matching.length) : "";
  write(output, said);
  older.hidden = Boolean(clock.tick) || (place.found ? !place.hasMore : !log.length);
  const refused = pools.filter((pool) => pool.refused > 0).map(({ name, refused }) => [name, refused]);
  renew(refusals, [refused, t.language], () => refused.length > 0 && [el("span", null, t.refusals), ...refused.map(([name, count]) =>
    el("button", { type: "button", "data-key": name, onclick: () => showRefusals(place, name) }, `${name}: ${count}`))]);
  renew(lines, [shown, clock.begin, t.language], () =>
    shown.length ? shown.map(entry) : el("li", { className: "none" }, wanted ? t.found(0) : t.nothingYet));
}

function showRefusals({ parts: { kind, search } }, pool) {
  [kind.value, search.value] = ["refused", `${pool}: launch failed`];
  search.oninput();
}

/** A removal has several steps with the same reason; the first one tells it. */
function once(log) {
  const told = new Set();
  return log.toReversed().filter(({ code, subject }) => {
    const isAgain = code.startsWith("removed") && told.has(subject);
    if (code.startsWith("removed")) told.add(subject);
    return !isAgain;
  }).reverse();
}

/** Searches everything that Ostler has kept. A demo has all of it here. */
async function find(place, before) {
  const text = place.parts.search.value.trim();
  const asked = (place.asked = {});
  const query = new URLSearchParams(before ? { text, before } : { text });
  const lines = text || before !== undefined ? await ask(`api/v1/journal?${query}`).catch(() => null) : null;
  if (place.asked !== asked) return;
  place.hasMore = lines?.length === FOUND_MAX;
  place.found = lines && before ? [...place.found, ...lines] : lines;
  place.redraw();
}

/** A search may read the whole journal, so it waits for a pause in typing. */
function soon(place) {
  clearTimeout(place.timer);
  place.timer = setTimeout(() => find(place), TYPING_MS);
}

function begin(place) {
  const search = el("input", { type: "search", id: "search", oninput: () => (clock.tick ? place.redraw() : soon(place)) });
  const kind = el("select", { id: "kind", onchange: () => place.redraw() });
  const details = el("input", { type: "checkbox", id: "details", onchange: () => place.redraw() });
  const [title, searchLabel, detailsLabel] = [el("h2"), el("label", { htmlFor: "search" }), el("label", { htmlFor: "details" })];
  const output = el("output", { className: "found" });
  const lines = el("ol", { className: "lines", tabIndex: 0 });
  const older = el("button", { type: "button", onclick: () => find(place, place.found?.at(-1)?.seq ?? 0) });
  const refusals = el("p", { className: "refusals" });
  place.parts = { search, kind, details, output, refusals, lines, older };
  const named = (element, text) => () => write(element, text());
  const kinds = () => renew(kind, t.language, () => Object.entries(t.kinds).map(([value, text]) => el("option", { value, selected: value === kind.value }, text)));
  place.names = [kinds, () => { kind.ariaLabel = t.kind; }, named(title, () => t.journal), named(searchLabel, () => t.search), named(detailsLabel, () => t.all), named(older, () => t.older)];
  place.append(el("div", { className: "title" }, title, output, kind, el("span", { className: "filter" }, searchLabel, search),
    el("span", { className: "filter" }, details, detailsLabel)), refusals, lines, older);
}

/** What it is about, and what happened. */
export function about({ subject, code, message: text, ja, workload }) {
  const message = { text, ja };
  if (/^workload:?$/.test(subject)) return [workload, message];
  const [kind, id] = [subject.slice(0, subject.indexOf(":")), subject.slice(subject.indexOf(":") + 1)];
  // The message of a step begins with the pool of the machine.
  if (kind === "instance") return [machineName(subject), { text: text.replace(/^\S+: /, ""), ja }];
  // The message of a disruption has the names in it.
  if (["disruption", "evicted", "pod_left"].includes(code)) return ["", message];
  const pod = kind === "demand" && /^pods? (?:like )?(\S+) /.exec(id);
  return [pod ? podName(pod[1]) : kind === "node" ? machineName(subject) : id, message];
}

const text = (line) => [about(line)[0], say(about(line)[1]), line.message, line.code, line.workload].join(" ");

function entry(line) {
  const [name, message] = about(line);
  const { mark, kind } = sign(line);
  return el("li", { className: kind, "data-code": line.code },
    el("time", null, moment(line.at)), el("span", { className: "sign", "aria-hidden": "true" }, mark),
    el("p", null, name && el("b", null, name, " "), say(message)));
}
