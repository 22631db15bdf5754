// Charts of what was, and a slider that brings back the picture of any moment.

import { ask } from "./connection.js";
import { el, renew, room, write } from "./dom.js";
import { colours } from "./map.js";
import { clock, moment, price, span, t } from "./words.js";

const HOUR = 3600_000;
const SPANS = { hour: HOUR, day: 24 * HOUR, month: 30 * 24 * HOUR };
const HEIGHT = 76;
/** A live cluster is kept once a minute. */
const FRESH_MS = 30_000;
const CHARTS = {
  machines: { areas: ["ready", "leaving", "coming", "troubled"], text: (all) => range(all.map((one) => total(one, ["ready", "leaving", "coming", "troubled"])), String) },
  waits: { areas: ["waiting"], text: (all) => range(all.map((one) => one.waiting), String) },
  // The median is part of what 95 % did not exceed.
  wait: { areas: ["wait_p95", "wait_p50"], overlap: true, text: (all) => t.waited(...["wait_p50", "wait_p95"].map((name) => span(Math.max(...all.map((one) => one[name] || 0))))) },
  price: { areas: ["price"], text: (all, points) => `${range(all.map((one) => one.price), price)} · ${t.spent(price(spent(points)))}` },
};
const state = { points: [], version: 0, of: null, span: "hour", past: null, asked: 0 };

/** The moment that people look back at, if they do. */
export const past = () => state.past;

/** Says at the top of the window that the picture is not the present one. */
export function drawThen(place, redraw) {
  renew(place, [state.past?.at, t.language], () => state.past && el("p", null, el("b", null, t.asItWas(moment(state.past.at))),
    el("button", { type: "button", onclick: () => { state.past = null; redraw(); } }, t.back)));
}

export function drawTime(place, now, redraw) {
  load(now, redraw);
  place.hidden = state.points.length < 2;
  if (place.hidden) return;
  if (!place.firstChild) begin(place, redraw);
  const { title, charts, slider, output, back } = place.parts;
  const { points, past } = state;
  const choose = (name) => () => { Object.assign(state, { span: name, of: null }); redraw(); };
  renew(title, [state.span, Boolean(clock.tick), t.language], () => [
    el("h2", null, t.time),
    !clock.tick && el("div", { role: "group", "aria-label": t.timeSpan, className: "choice" }, Object.keys(SPANS).map((name) =>
      el("button", { type: "button", "data-key": name, "aria-pressed": `${name === state.span}`, onclick: choose(name) }, t.spans[name]))),
  ]);
  renew(charts, [state.version, past?.at, room(charts), colours(), t.language], () =>
    Object.entries(CHARTS).map(([name, chart]) => draw(name, chart, points, past?.at, room(charts))));
  slider.max = points.length - 1;
  if (!past) slider.value = slider.max;
  slider.setAttribute("aria-label", t.lookBack);
  const said = past ? t.asItWas(moment(past.at)) : t.present;
  write(output, said);
  slider.setAttribute("aria-valuetext", said);
  Object.assign(back, { hidden: !past, textContent: t.back });
}

function begin(place, redraw) {
  const slider = el("input", { type: "range", min: 0 });
  const back = el("button", { type: "button", onclick: () => { state.past = null; redraw(); } });
  place.parts = { title: el("div", { className: "title" }), charts: el("div", { className: "charts" }), slider, output: el("output"), back };
  slider.addEventListener("input", () => look(Number(slider.value), redraw));
  place.append(place.parts.title, place.parts.charts, slider, el("p", { className: "past" }, place.parts.output, back));
}

/** In a demo each step is a moment, and whoever goes on is back in the present. */
async function load(now, redraw) {
  const of = clock.tick ? now.head.scene.version : Math.floor(now.at / FRESH_MS);
  if (state.of === of) return;
  if (clock.tick) state.past = null;
  state.of = of;
  const points = await ask(`api/v1/history?ms=${SPANS[state.span]}`).catch(() => []);
  if (state.of !== of) return;
  Object.assign(state, { points, version: state.version + 1 });
  redraw();
}

async function look(n, redraw) {
  const asked = ++state.asked;
  const point = state.points[n];
  if (n === state.points.length - 1) state.past = null;
  else {
    const picture = await ask(`api/v1/history/${point.at}`).catch(() => null);
    if (asked !== state.asked || !picture) return;
    state.past = { ...picture, machines: new Map(picture.machines) };
  }
  redraw();
}

const total = (one, names) => names.reduce((sum, name) => sum + one[name], 0);

function range(values, write) {
  const [low, high] = [Math.min(...values), Math.max(...values)];
  return low === high ? write(low) : `${write(low)}–${write(high)}`;
}

/** What it cost until now: each price until the next one. */
function spent(points) {
  let sum = 0;
  for (let n = 1; n < points.length; n += 1) sum += (points[n - 1].numbers.price * (points[n].at - points[n - 1].at)) / HOUR;
  return sum;
}

/** Areas on top of each other, in steps: nothing is known of the time between two moments. */
function draw(name, { areas, text, overlap }, points, marked, whole) {
  const all = points.map((point) => point.numbers);
  const width = Math.max(160, Math.floor(whole > 632 ? whole / 2 : whole));
  const scale = window.devicePixelRatio || 1;
  const canvas = el("canvas", { width: width * scale, height: HEIGHT * scale, role: "img", ariaLabel: `${t.charts[name]}: ${text(all, points)}` });
  canvas.style.height = `${HEIGHT}px`;
  const context = canvas.getContext("2d");
  context.scale(scale, scale);
  const [first, before, last] = [points[0].at, points.at(-2).at, points.at(-1).at];
  const x = (at) => ((at - first) / Math.max(1, 2 * last - before - first)) * width;
  const highest = Math.max(1, ...all.map((one) => (overlap ? one[areas[0]] || 0 : total(one, areas))));
  const palette = colours();
  const fill = { ready: palette.use[3], waiting: palette.coming, price: palette.use[2], coming: palette.coming, leaving: palette.leaving, troubled: palette.trouble, wait_p95: palette.use[1], wait_p50: palette.use[4] };
  const below = all.map(() => 0);
  for (const area of areas) {
    context.fillStyle = fill[area];
    all.forEach((one, n) => {
      const [from, to] = [x(points[n].at), n + 1 < points.length ? x(points[n + 1].at) : width].map(Math.round);
      const [low, high] = [below[n], below[n] + (one[area] || 0)].map((value) => (value / highest) * (HEIGHT - 4));
      if (high > low) context.fillRect(from, HEIGHT - high, Math.max(1, to - from), high - low);
      if (!overlap) below[n] += one[area];
    });
  }
  if (marked) {
    context.fillStyle = palette.trouble;
    context.fillRect(x(marked) - 1, 0, 2, HEIGHT);
  }
  return el("figure", null, el("figcaption", null, el("b", null, t.charts[name]), ` ${text(all, points)}`), canvas,
    el("p", { className: "axis" }, [first, last].map((at) => el("span", null, moment(at)))),
    areas.length > 1 && el("p", { className: "legend" }, areas.map((area) =>
      el("span", null, el("i", { style: { background: fill[area] } }), t[area] ?? area.replace("wait_", "")))));
}
