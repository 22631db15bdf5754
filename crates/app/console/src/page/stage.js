// What only a demo has: worlds to choose from, buttons, a dial, and a clock that goes on when somebody says so.

import { ask } from "./connection.js";
import { byId, el, renew, write } from "./dom.js";
import { clock, failure, moment, price, span, t } from "./words.js";

const TICK_MS = 900;
let running = null;

const act = (what) => ask("api/v1/demo", what).catch((error) => { byId("said").textContent = failure(error); });

function run(redraw) {
  running = running ? clearInterval(running) : setInterval(() => document.hidden || act({ do: "step" }), TICK_MS);
  if (running) act({ do: "step" });
  redraw();
}

export function drawStage(place, scene, redraw) {
  place.hidden = !scene;
  if (!scene) return;
  const { dial, ...rest } = scene;
  if (!place.firstChild) place.append(el("div"), el("div", { className: "dial" }), el("div"));
  const [top, middle, bottom] = place.children;
  const again = () => { if (running) run(redraw); act({ do: "world", name: scene.world }); };
  const enter = (name) => () => { if (running) run(redraw); act({ do: "world", name }); };
  renew(top, [scene.world, scene.pods, Boolean(running), t.language], () => [
    el("nav", { "aria-label": t.worlds }, scene.worlds.map((name) =>
      el("button", { type: "button", "data-key": `world ${name}`, "aria-pressed": `${name === scene.world}`, onclick: enter(name) }, t.world[name][0]))),
    el("p", { className: "intro" }, t.world[scene.world][1], " ", clock.inTicks && el("span", { className: "none" }, t.rules(span(scene.boot_ms), scene.threshold))),
    el("div", { className: "controls" },
      scene.pods.map((pod) => button(`add ${pod.name}`, `+ ${t.add[pod.name]}`, () => act({ do: "add", pod: pod.name }), pod.requests)),
      scene.pods.length > 0 && button("remove", `− ${t.remove}`, () => act({ do: "remove" })),
      el("span", { className: "time" },
        el("span", { id: "tick" }),
        button("step", t.step, () => act({ do: "step" })),
        button("run", running ? t.pause : t.run, () => run(redraw)),
        button("again", t.again, again))),
    el("p", { id: "paused", className: "intro", hidden: Boolean(running) }, t.clockPaused),
    el("p", { id: "said", role: "status" }),
  ]);
  write(byId("tick"), moment(clock.at));
  drawDial(middle, dial);
  renew(bottom, [rest.figures, rest.trials, t.language], () => [figures(scene.figures), trials(scene.trials)]);
}

const button = (key, text, onclick, small) =>
  el("button", { type: "button", "data-key": key, onclick }, text, small && el("small", null, small));

/** The slider is not made anew while somebody moves it. */
function drawDial(place, dial) {
  place.hidden = !dial;
  if (!dial) return place.replaceChildren();
  if (place.name !== dial.name || !place.firstChild) {
    place.name = dial.name;
    const input = el("input", { type: "range", id: "dial", min: 0, max: dial.max, step: dial.max > 100 ? 50 : 1, value: dial.value });
    const label = el("label", { htmlFor: "dial" });
    input.addEventListener("input", () => { label.textContent = t.dial[dial.name](input.value); });
    input.addEventListener("change", () => act({ do: "set", value: Number(input.value) }));
    place.replaceChildren(label, input);
  }
  const [label, input] = place.children;
  if (document.activeElement !== input) input.value = dial.value;
  const text = t.dial[dial.name](input.value);
  write(label, text);
}

const figures = (all) => all.length > 0 && el("ol", { className: "figures" }, all.map(([name, value]) =>
  el("li", { "data-figure": name }, el("b", null, value), el("span", null, t.figure[name]))));

/** One line for each setting: how long pods waited, and what that cost. */
function trials(all) {
  if (!all.length) return null;
  const [longest, dearest] = [Math.max(1, ...all.map((one) => one.wait)), Math.max(1, ...all.map((one) => one.price))];
  const cell = (part, text, kind) => el("td", null, el("span", { className: `measure ${kind}`, style: { "--share": `${part * 100}%` } }), text);
  return el("table", { className: "trials" }, el("caption", null, t.trials),
    el("thead", null, el("tr", null, [t.setting, t.wait, t.cost].map((text) => el("th", { scope: "col" }, text)))),
    el("tbody", null, all.map((one) => el("tr", null, el("th", { scope: "row" }, `${one.value}`),
      cell(one.wait / longest, span(one.wait), "waits"), cell(one.price / dearest, price(one.price), "price")))));
}
