// What an operator can do. Each action is confirmed in a dialog, which also asks for the admin token.

import { ask } from "./connection.js";
import { el, renew, write } from "./dom.js";
import { clock, failure, t } from "./words.js";

/** Kept in memory, once Ostler has accepted it. */
let token = "";

/** Each workload of a live cluster, with its buttons to pause or resume. */
export function drawWorkloads(place, head, isPast, why) {
  const workloads = head.scene ? [] : head.workloads.map((workload) => ({ name: workload.name, kind: workload.kind, verbs: pauses(workload) }));
  renew(place, [workloads, isPast, head.takes_actions, t.language], () => workloads.map(({ name, kind, verbs }) => el("p", null,
    el("button", { type: "button", className: "link", "data-key": `why ${name}`, onclick: () => why(`workload:${name}`, name, name) }, name),
    el("span", { className: "none" }, kind),
    !isPast && (head.takes_actions
      ? verbs.map((verb, n) => button(verb, `${name} ${n}`, () => confirm(verb, name, () => act(name, verb))))
      : el("small", { className: "none" }, t.noActions)))));
}

/** The gentler pause comes first. */
function pauses({ paused, only_disruption_paused: onlyDisruption }) {
  if (!paused) return ["pause_disruption", "pause"];
  return onlyDisruption ? ["resume", "pause"] : ["resume"];
}

/** What can be done with a pool or a machine at the moment. */
export function offered({ head, machines }, { subject, workload }) {
  if (!head.takes_actions || clock.still) return [];
  const pool = head.pools.find((one) => one.workload === workload && `pool:${one.name}` === subject);
  if (pool) return pool.cap === null ? ["cap"] : ["cap", "uncap"];
  const machine = subject.startsWith("instance:") && machines.get(`${workload}/${subject}`);
  if (!machine) return [];
  if (machine.protected) return ["unprotect", "log"];
  const kind = head.workloads.find(({ name }) => name === workload)?.kind;
  if (machine.phase === "draining" && kind === "kubernetes") return ["protect", "log"];
  if (!["ready", "not_ready", "cordoned"].includes(machine.phase)) return ["log"];
  return kind === "polars" ? ["protect", "log"] : ["protect", "drain", "log"];
}

export function buttons(verbs, { subject, workload, name, state: { head } }, showLog) {
  const isPolars = head.workloads.some((one) => one.name === workload && one.kind === "polars");
  const pool = head.pools.find((one) => one.workload === workload && `pool:${one.name}` === subject);
  const id = subject.slice(subject.indexOf(":") + 1);
  const log = async () => showLog(await admin(`log?${new URLSearchParams({ workload, instance: id })}`));
  const press = (verb) => {
    if (verb === "log") return token ? log().catch(() => confirm(verb, name, log)) : confirm(verb, name, log);
    return confirm(verb, name, (fields) => act(workload, { [verb]: verb === "cap" ? { pool: id, max: fields.max.valueAsNumber } : id }), { isPolars, pool });
  };
  return verbs.length > 0 && el("div", { className: "actions" }, verbs.map((verb) => button(verb, verb.replace(/^un/, ""), () => press(verb))));
}

const button = (verb, key, onclick) => el("button", { type: "button", "data-action": verb, "data-key": `act ${key}`, onclick }, t.actions[verb][0]);

const act = (workload, action) => admin("actions", { workload, action });

const admin = (path, body) => ask(`api/v1/admin/${path}`, body, token).catch((error) => {
  if (error.status !== 400) token = "";
  throw error;
});

/** Stays open until `send` has worked or the operator cancels. */
function confirm(verb, name, send, { isPolars, pool } = {}) {
  const [title, usual, forPolars] = t.actions[verb];
  const consequence = (isPolars && forPolars) || usual;
  const secret = el("input", { name: "token", type: "password", autocomplete: "off", required: true, value: token });
  const secretLabel = el("label", { hidden: token !== "" }, t.adminToken, secret);
  const submit = el("button", { type: "submit", className: "primary" }, title);
  const problem = el("p", { className: "failure", role: "alert" });
  const onsubmit = async (event) => {
    event.preventDefault();
    [token, submit.disabled] = [secret.value.trim(), true];
    await send(event.target.elements).then(() => dialog.close(), (error) => write(problem, failure(error)));
    [secretLabel.hidden, submit.disabled] = [token !== "", false];
  };
  const dialog = el("dialog", { "aria-labelledby": "confirm-title", onclose: () => dialog.remove() }, el("form", { onsubmit },
    el("h2", { id: "confirm-title" }, `${title}: ${name}`),
    el("p", null, consequence),
    verb === "cap" && el("label", null, t.maximum, el("input", { name: "max", type: "number", min: pool?.min, max: pool?.cap === null ? pool.max : null, required: true })),
    secretLabel, problem,
    el("div", { className: "actions" }, el("button", { type: "button", onclick: () => dialog.close() }, t.cancel), submit)));
  document.body.append(dialog);
  dialog.showModal();
}
