// What waits, in groups, drawn to the scale of a machine.

import { el, renew } from "./dom.js";
import { pod } from "./machines.js";
import { now, say, span, t } from "./words.js";

export function drawWaiting(place, { waiting, counts }, ask) {
  const ages = waiting.map((group) => (group.since ? age(now() - group.since) : ""));
  renew(place, [waiting, ages, t.language], () => [
    el("div", { className: "title" }, el("h2", null, t.waiting), counts.waiting > 0 && el("span", { className: "count" }, `${counts.waiting}`)),
    waiting.length ? el("ul", null, waiting.map((group, n) => row(group, ages[n], ask))) : el("p", { className: "none" }, t.noneWaiting),
  ]);
}

const age = (ms) => (ms < 1000 ? t.just : t.since(span(ms)));

function row(group, age, ask) {
  const { what, count, verdict, names = [], why = [], share = 0, workload, placeholder = false } = group;
  // One machine is as wide as the row, unless what waits is larger than a machine.
  const scale = Math.max(1000, share);
  const blocks = names.length > 0 && el("ul", { className: share > 1000 ? "blocks larger" : "blocks", style: { "--machine": `${100000 / scale}%` } },
    names.map((name) => el("li", { style: { "--share": `${(100 * share) / scale}%` } }, pod(name, placeholder, workload, ask))),
    count > names.length && el("li", { className: "more" }, t.moreParts(count - names.length)));
  const isWorkers = verdict === "missing";
  const subject = isWorkers ? `workload:${workload}` : names.length ? `pod:${names[0]}` : `demand:${what}`;
  const title = el("button", { type: "button", className: "link", "data-key": `${workload} ${what} ${verdict}`, onclick: () => ask(subject, workload, isWorkers ? workload : what) },
    isWorkers ? t.workers(count) : [count > 1 ? `${count} × ` : "", what]);
  return el("li", { className: `group ${verdict}`, "data-verdict": verdict },
    el("p", { className: "what" }, title, el("span", null, age)),
    blocks,
    el("p", { className: "verdict" }, t.verdict[verdict], share > 1000 ? ` · ${t.size(Math.round(share / 10))}` : ""),
    why.map((text) => el("p", { className: "reason" }, say(text))));
}
