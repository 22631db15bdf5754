// Why something is as it is: what `ostler explain` says, kept up to date while it is open.

import { buttons, offered } from "./actions.js";
import { ask } from "./connection.js";
import { el, renew } from "./dom.js";
import { about } from "./journal.js";
import { failure, moment, say, t } from "./words.js";

const REST_MS = 1000;
let open = null;

export function openWhy(place, state, thing) {
  open = { ...thing, state, from: document.activeElement };
  place.hidden = false;
  draw(place);
  place.querySelector("button").focus({ preventScroll: true });
  refresh(place);
}

export function closeWhy(place) {
  if (!open) return;
  place.hidden = true;
  if (open.from?.isConnected) open.from.focus({ preventScroll: true });
  open = null;
}

/** Asks again, once a second at most. A change in between is asked for afterwards. */
export async function refresh(place) {
  const asked = open;
  if (!asked) return;
  draw(place);
  asked.isStale = true;
  if (asked.isAsking) return;
  asked.isAsking = true;
  while (open === asked && asked.isStale) {
    asked.isStale = false;
    const query = new URLSearchParams({ what: asked.subject, workload: asked.workload, lang: t.locale });
    asked.answer = await ask(`api/v1/explain?${query}`).catch((error) => ({ error: failure(error) }));
    draw(place);
    await new Promise((over) => setTimeout(over, REST_MS));
  }
  asked.isAsking = false;
}

/** In parts, so that buttons and the log stay in place while ages change. */
function draw(place) {
  const shown = open;
  if (!shown) return;
  if (!place.firstChild) place.append(el("div"), el("div"), el("div"));
  const [top, log, rest] = place.children;
  const verbs = offered(shown.state, shown);
  const showLog = (found) => {
    if (open?.subject === shown.subject) open.log = found ?? {};
    draw(place);
  };
  renew(top, [shown.subject, shown.workload, shown.name, verbs, t.language], () => [
    el("div", { className: "title" }, el("h2", { id: "why-title" }, shown.name),
      el("button", { type: "button", "data-key": "close", onclick: () => closeWhy(place) }, t.close)),
    buttons(verbs, shown, showLog),
  ]);
  renew(log, [shown.log, t.language], () => shown.log && el("pre", null, shown.log.lines ? shown.log.lines.join("\n") || t.emptyLog : t.noLog));
  renew(rest, [shown.answer, t.language], () => (shown.answer ? body(shown.answer) : el("p", { className: "none" }, t.loading)));
}

function body(answer) {
  if (answer.error) return [el("p", { className: "problem" }, answer.error)];
  if (!answer.length) return [el("p", { className: "none" }, t.gone)];
  return answer.flatMap(({ summary, reasons, facts, journal }) => [
    el("p", { className: "summary" }, say(summary)),
    ...reasons.map((reason) => el("div", { className: "because" }, el("p", null, say(reason.text)),
      t.locale === "en" && el("p", { className: "meaning" }, reason.meaning))),
    reasons.some((reason) => reason.advice) && el("h3", null, t.advice),
    ...reasons.map(({ advice }) => advice && el("p", { className: "advice" }, say(advice))),
    facts.length > 0 && el("dl", { className: "facts" }, facts.map((fact) => [el("dt", null, say(fact.label ?? fact.name)), el("dd", null, say(fact.value))])),
    journal.length > 0 && el("h3", null, t.history),
    journal.length > 0 && el("ol", { className: "lines" }, journal.map((line) =>
      el("li", null, el("time", null, moment(line.at)), el("p", null, say(about(line)[1]))))),
  ]).filter(Boolean);
}
