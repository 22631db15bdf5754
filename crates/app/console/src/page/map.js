// Thousands of machines as a map: a cell each, darker the more of it is in use. Only cells that changed are drawn again.

import { el, room, write } from "./dom.js";
import { machineName, t } from "./words.js";

const GAP = 1;
const HEIGHT_MAX = 560;
const [SMALLEST, LARGEST] = [5, 26];
/** From idle to full, told apart by lightness alone; then the other colours. */
const LIGHT = { use: ["#dbe7f5", "#b3cfec", "#84b1df", "#5490cc", "#2b6cb0", "#12477f"], coming: "#c98a00", leaving: "#8b97a5", trouble: "#c4320a", paper: "#ffffff" };
const DARK = { use: ["#22303f", "#2a4a69", "#326694", "#4585bd", "#72aadb", "#b5d6f4"], coming: "#f0b64c", leaving: "#7f8d9c", trouble: "#ff7a5c", paper: "#171e26" };

export const isDark = () => {
  const chosen = document.documentElement.dataset.theme;
  return chosen === "dark" || (chosen !== "light" && matchMedia("(prefers-color-scheme: dark)").matches);
};

export const colours = () => (isDark() ? DARK : LIGHT);

export function drawMap(place, members, total, hasLoad, ask) {
  place.map ??= begin(place, hasLoad, ask);
  const map = place.map;
  const width = room(place);
  const isSame = map.width === width && map.colours === colours() && map.language === t.language
    && map.keys.length === members.length && members.every(([key], n) => key === map.keys[n]);
  if (!isSame) layOut(map, members, total, width);
  const context = map.canvas.getContext("2d");
  members.forEach(([, machine], n) => {
    const look = `${machine.phase}${shade(machine)}`;
    map.members[n] = machine;
    if (map.drawn[n] === look) return;
    map.drawn[n] = look;
    cell(context, map, n, machine);
  });
}

function begin(place, hasLoad, ask) {
  const canvas = el("canvas", { tabIndex: 0, role: "application" });
  const about = el("p", { className: "pointed", role: "status" });
  const map = { canvas, about, keys: [], members: [], drawn: [], at: 0 };
  const point = (n) => {
    const machine = map.members[n];
    if (!machine) return;
    map.at = n;
    const text = [machineName(machine.id), t.phase[machine.phase], hasLoad ? t.used(Math.round(machine.load / 10)) : machine.busy && t.busy].filter(Boolean).join(" · ");
    write(about, text);
  };
  const under = (event) => Math.floor(event.offsetY / map.size) * map.columns + Math.min(map.columns - 1, Math.floor(event.offsetX / map.size));
  const open = (n) => {
    const machine = map.members[n];
    if (machine) ask(machine.id, machine.workload, machineName(machine.id));
  };
  canvas.addEventListener("pointermove", (event) => point(under(event)));
  canvas.addEventListener("click", (event) => open(under(event)));
  canvas.addEventListener("keydown", (event) => {
    const by = { ArrowRight: 1, ArrowLeft: -1, ArrowDown: map.columns, ArrowUp: -map.columns }[event.key];
    if (event.key === "Enter") open(map.at);
    if (!by) return;
    event.preventDefault();
    point(Math.min(map.members.length - 1, Math.max(0, map.at + by)));
  });
  place.append(canvas, about);
  return map;
}

/** The largest cells with which the machines of all pools fit. */
function layOut(map, members, total, width) {
  const fitting = Math.floor(Math.sqrt((width * HEIGHT_MAX) / Math.max(1, total)));
  const size = Math.min(LARGEST, Math.max(SMALLEST, fitting));
  const columns = Math.max(1, Math.floor(width / size));
  const height = Math.ceil(members.length / columns) * size;
  const scale = window.devicePixelRatio || 1;
  Object.assign(map, { width, colours: colours(), size, columns, language: t.language, keys: members.map(([key]) => key), members: [], drawn: [] });
  Object.assign(map.canvas, { width: width * scale, height: height * scale });
  map.canvas.style.height = `${height}px`;
  map.canvas.setAttribute("aria-label", t.mapHelp(members.length));
  map.canvas.getContext("2d").scale(scale, scale);
}

/** What colours and strokes mean. */
export function legend(hasLoad, hasBusy) {
  const palette = colours();
  const sample = (machine) => {
    const canvas = el("canvas", { width: 28, height: 28 });
    cell(canvas.getContext("2d"), { size: 28, columns: 1, colours: palette }, 0, machine);
    return canvas;
  };
  const phases = ["queued", "booting", "draining", "not_ready", "cordoned"];
  return el("p", { className: "legend" },
    hasLoad && el("span", null, "0%", palette.use.map((_, n) => sample({ phase: "ready", load: n * 180 })), "100%"),
    hasBusy && [false, true].map((busy) => el("span", null, sample({ phase: "ready", load: 0, busy }), busy ? t.busy : t.phase.ready)),
    phases.map((phase) => el("span", null, sample({ phase, load: 0 }), t.phase[phase])));
}

/** Polars says only which workers are in use. */
const shade = ({ load, busy }) => (busy ? 5 : Math.min(5, Math.floor(load / 180)));

function cell(context, { size, columns, colours }, n, machine) {
  const { phase } = machine;
  const [x, y, side] = [(n % columns) * size, Math.floor(n / columns) * size, size - GAP];
  const fill = { queued: colours.paper, booting: colours.coming, draining: colours.leaving, ending: colours.leaving, not_ready: colours.trouble, failed: colours.trouble };
  context.fillStyle = fill[phase] || colours.use[shade(machine)];
  context.fillRect(x, y, side, side);
  // Whoever cannot tell the colours apart sees strokes.
  const strokes = { queued: "o", booting: "/", draining: "\\", ending: "\\", not_ready: "x", failed: "x", cordoned: "-" }[phase];
  if (!strokes) return;
  context.strokeStyle = phase === "queued" ? colours.coming : phase === "cordoned" ? colours.trouble : colours.paper;
  context.lineWidth = Math.max(1, side / 8);
  context.beginPath();
  const line = (x1, y1, x2, y2) => { context.moveTo(x + x1 * side, y + y1 * side); context.lineTo(x + x2 * side, y + y2 * side); };
  if (strokes === "o") context.rect(x + 1, y + 1, side - 2, side - 2);
  if ("/x".includes(strokes)) line(0.15, 0.85, 0.85, 0.15);
  if ("\\x".includes(strokes)) line(0.15, 0.15, 0.85, 0.85);
  if (strokes === "-") line(0.1, 0.5, 0.9, 0.5);
  context.stroke();
}
