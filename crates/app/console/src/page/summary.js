// The numbers at the top, and what somebody should look at.

import { el, renew } from "./dom.js";
import { price, say, t } from "./words.js";

const ALWAYS = ["ready", "coming", "waits"];

export function drawSummary(place, { counts, utilization = [], unpriced = 0 }) {
  const { ready, coming, leaving, troubled, waiting } = counts;
  const numbers = { ready, coming, waits: waiting, leaving, troubled };
  const shown = Object.entries(numbers).filter(([name, count]) => count > 0 || ALWAYS.includes(name))
    .map(([name, count]) => ({ name, title: t[name], value: count.toLocaleString(t.locale) }));
  for (const { resource, percent } of utilization) shown.push({ name: resource, title: t.resources[resource], value: `${percent}%` });
  if (counts.price > 0) shown.push({ name: "price", title: t.price, value: price(counts.price), note: unpriced > 0 && t.unpriced(unpriced) });
  else if (unpriced > 0) shown.push({ name: "price", title: t.price, value: t.unknown });
  renew(place, [shown, t.language], () => el("dl", null, shown.map(({ name, title, value, note }) =>
    el("div", { className: `number ${name}` }, el("dt", null, title), el("dd", { "data-count": name }, value, note && el("small", null, ` ${note}`))))));
}

export function drawProblems(place, head) {
  const notes = head.workloads.flatMap((workload) => workload.notes).map(say).filter(Boolean);
  // Pictures that earlier versions stored have the failures of providers only beside their names.
  const failures = "takes_actions" in head ? [] : head.providers.filter((one) => one.failure).map((one) => ({ text: `${one.name}: ${one.failure}` }));
  renew(place, [head.problems, failures, notes, t.language], () => [
    ...[...head.problems, ...failures].map((one) => el("p", { className: "problem" }, one.workload ? `${one.workload}: ` : "", say(one))),
    notes.length > 0 && el("ul", { className: "note", tabIndex: 0 }, notes.map((text) => el("li", null, text))),
  ]);
}

/** Cost and evictions of the last week, with a row for each day and pool. */
export function drawDays(place, { days = [] }) {
  place.hidden = days.length === 0;
  const row = (name, pool, { cost, evictions }) => el("tr", null, el("th", { scope: "row" }, name),
    [pool, price(cost), evictions.toLocaleString(t.locale)].map((text) => el("td", null, text)));
  const sum = (name) => days.reduce((all, day) => all + day[name], 0);
  renew(place, [days, t.language], () => [
    el("div", { className: "title" }, el("h2", null, t.days)),
    el("table", { className: "days" },
      el("thead", null, el("tr", null, t.dayHeads.map((text) => el("th", { scope: "col" }, text)))),
      el("tbody", null, days.flatMap((day) => day.pools.map((pool) => row(day.date, pool.name, pool)))),
      el("tfoot", null, row(t.total, "", { cost: sum("cost"), evictions: sum("evictions") }))),
  ]);
}
