// Takes in what changes, and draws at the next frame whatever it touches.

import { drawWorkloads } from "./actions.js";
import { follow, hasToken, setToken } from "./connection.js";
import { byId, write } from "./dom.js";
import { drawJournal } from "./journal.js";
import { drawMachines, ticks } from "./machines.js";
import { drawStage } from "./stage.js";
import { drawThen, drawTime, past } from "./time.js";
import { drawDays, drawProblems, drawSummary } from "./summary.js";
import { drawWaiting } from "./waiting.js";
import { closeWhy, openWhy, refresh } from "./why.js";
import { applyLanguage, clock, names, switchLanguage, t } from "./words.js";

const state = { at: 0, head: null, machines: new Map(), log: [] };
const THEMES = ["auto", "light", "dark"];
let link = "connecting";
const [MANY, PAUSE_MS] = [200, 250];
let isDue = false;
let drawnAt = 0;

/** A change of the picture; `null` begins anew. */
function take(change) {
  if (!change) {
    Object.assign(state, { machines: new Map(), fresh: true });
    return;
  }
  state.at = change.at;
  clock.heard = performance.now();
  for (const [key, machine] of change.machines || []) {
    state.machines.set(key, machine);
    names.set(machine.id, machine.name);
  }
  for (const key of change.gone || []) state.machines.delete(key);
  if (change.head) state.head = change.head;
  // Each world of a demo uses the same ids for other machines.
  if (change.head?.scene?.step === 0 && !change.more) {
    names.clear();
    for (const machine of state.machines.values()) names.set(machine.id, machine.name);
  }
  if (change.log) state.log = change.log;
  if (!change.more) draw();
}

/** At the next frame; large clusters are drawn four times a second, which is as fast as people read. */
function draw() {
  if (isDue) return;
  isDue = true;
  const pause = state.machines.size > MANY ? drawnAt + PAUSE_MS - performance.now() : 0;
  setTimeout(() => requestAnimationFrame(() => {
    isDue = false;
    drawnAt = performance.now();
    paint();
  }), Math.max(0, pause));
}

function paint() {
  const shown = past() || state;
  const { head } = state;
  write(byId("language"), t.language);
  byId("language").title = t.languageName;
  write(byId("theme"), t.theme[theme()]);
  write(byId("link"), t.link[link]);
  Object.assign(byId("link"), { className: link, hidden: shown !== state && link === "live" });
  write(byId("token-label"), t.token);
  write(byId("enter"), t.signIn);
  if (!head) return;
  Object.assign(clock, { at: shown.at, still: shown !== state, begin: head.started_at, tick: head.scene?.step_ms ?? null, threshold: head.scene?.threshold });
  // The lessons with single pods count in ticks. The demo's realistic cluster shows minutes.
  clock.inTicks = Boolean(head.scene) && head.scene.world !== "cluster";
  write(byId("about"), head.scene ? t.demo : t.about(head.ostler));
  byId("main").hidden = false;
  if (head.scene) document.body.dataset.version = head.scene.version;
  drawStage(byId("stage"), head.scene, draw);
  drawWorkloads(byId("workloads"), head, shown !== state, why);
  drawProblems(byId("problems"), shown.head);
  drawSummary(byId("summary"), shown.head);
  drawMachines(byId("machines"), shown, why);
  drawWaiting(byId("waiting"), shown.head, why);
  drawTime(byId("time"), state, draw);
  drawDays(byId("days"), shown.head);
  drawThen(byId("then"), draw);
  byId("journal").redraw = draw;
  drawJournal(byId("journal"), { pools: shown.head.pools, log: state.log.filter((line) => line.at <= shown.at || shown === state) });
  refresh(byId("why"));
}

const why = (subject, workload, name) => openWhy(byId("why"), state, { subject, workload, name });

function told(news) {
  link = news === "token" && hasToken() ? "wrong" : news;
  byId("door").hidden = news !== "token";
  draw();
}

const theme = () => document.documentElement.dataset.theme || "auto";
function setTheme(name) {
  document.documentElement.dataset.theme = name;
  localStorage.setItem("theme", name);
  draw();
}

byId("language").addEventListener("click", () => { switchLanguage(); draw(); });
byId("theme").addEventListener("click", () => setTheme(THEMES[(THEMES.indexOf(theme()) + 1) % THEMES.length]));
byId("door").addEventListener("submit", (event) => {
  event.preventDefault();
  setToken(byId("token").value);
  follow(take, told);
});
document.addEventListener("keydown", (event) => event.key === "Escape" && !document.querySelector("dialog") && closeWhy(byId("why")));
addEventListener("resize", draw);
// Ages grow while nothing happens.
setInterval(() => !clock.tick && (state.head?.waiting.length || ticks(state.machines)) && draw(), 1000);

applyLanguage();
setTheme(localStorage.getItem("theme") || "auto");
follow(take, told);
