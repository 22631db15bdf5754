// Talks to Ostler: a stream of changes, and single requests. The token is kept until the tab is closed.

const PAUSE_MS = 1000;
let token = sessionStorage.getItem("token") || "";

export const setToken = (text) => sessionStorage.setItem("token", (token = text.trim()));
export const hasToken = () => token !== "";

/** A header takes one character for each byte. */
const bytes = (text) => String.fromCharCode(...new TextEncoder().encode(text));
const fields = (bearer = token) => (bearer ? { Authorization: `Bearer ${bytes(bearer)}` } : {});

/** A request that answers JSON, or the reason why not as an error. */
export async function ask(path, body, bearer) {
  const options = { headers: fields(bearer), cache: "no-store" };
  if (body !== undefined) Object.assign(options, { method: "POST", body: JSON.stringify(body) });
  const answer = await fetch(path, options);
  if (answer.status === 204) return null;
  const json = await answer.json();
  if (!answer.ok) throw Object.assign(new Error(json.detail || `status ${answer.status}`), { status: answer.status, code: json.code });
  return json;
}

/** Follows the picture for as long as the tab is shown. `told` hears of the connection: `live`, `lost` or `token`. */
export async function follow(take, told) {
  for (;;) {
    if (document.hidden) await once("visibilitychange");
    const stop = new AbortController();
    const hidden = () => document.hidden && stop.abort();
    document.addEventListener("visibilitychange", hidden);
    try {
      const answer = await fetch("api/v1/stream", { headers: fields(), cache: "no-store", signal: stop.signal });
      if (answer.status === 401) return told("token");
      if (!answer.ok) throw new Error(`status ${answer.status}`);
      told("live");
      take(null);
      await read(answer.body.getReader(), take);
    } catch { /* told below */ } finally {
      document.removeEventListener("visibilitychange", hidden);
    }
    if (!document.hidden) {
      told("lost");
      await new Promise((over) => setTimeout(over, PAUSE_MS));
    }
  }
}

const once = (event) => new Promise((over) => document.addEventListener(event, over, { once: true }));

/** Server-sent events: lines that begin with `data:`, and an empty line after each event. */
async function read(reader, take) {
  const decoder = new TextDecoder();
  let rest = "";
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    const lines = (rest + decoder.decode(value, { stream: true })).split("\n");
    rest = lines.pop();
    for (const line of lines) if (line.startsWith("data:")) take(JSON.parse(line.slice(5)));
  }
}
