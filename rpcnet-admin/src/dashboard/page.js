
// Five minutes, with one point every two seconds.
const POINTS = 150;
const INTERVAL_MS = 2000;

const byId = id => document.getElementById(id);
let side = null;
let selected = "";
let data = null;

function sum(values) {
  return values.reduce((total, value) => total + value, 0);
}

// Returns the method's points, aligned with the times. Empty for a method that was never called.
function seriesOf(method) {
  const { times, series } = data.history;
  const found = series.find(one => one.side === side && one.method === method);
  const column = name => {
    const values = found?.[name] ?? [];
    return [...values, ...Array(Math.max(0, times.length - values.length)).fill(name.startsWith("p") ? null : 0)];
  };
  return { rate: column("rate"), errors: column("errors"), p50: column("p50"), p99: column("p99") };
}

// Returns the figures of the last ten seconds, which are less volatile than those of a single interval.
function recent(series) {
  const [rate, errors] = [series.rate, series.errors].map(values => values.slice(-5));
  const latency = values => {
    const known = values.slice(-5).filter(value => value !== null);
    return known.length ? sum(known) / known.length : null;
  };
  const calls = sum(rate) / Math.max(1, rate.length);
  return { calls, failed: sum(rate) ? sum(errors) / sum(rate) : 0, p50: latency(series.p50), p99: latency(series.p99) };
}

function showHeader({ name, ready, reasons, servers, queue }) {
  byId("name").textContent = name || "rpcnet";
  document.title = (name ? name + " · " : "") + "rpcnet";
  const pill = byId("ready");
  const problems = liveView.problemsOf(data.status);
  pill.textContent = !ready ? "Not ready" : problems.length ? "Ready, with problems" : "Ready";
  pill.className = "pill " + (ready && !problems.length ? "good" : "bad");
  byId("about").textContent = servers.map(server => `${server.address} · up ${format.duration(server.uptime_seconds)}`).join("   ");
  const notices = reasons.map(({ component, reason }) => `${component}: ${reason}`).concat(problems);
  const stuck = sum(servers.map(server => server.stuck_slots ?? 0));
  if (stuck) notices.push(`Stuck slots: ${stuck}. The log names the handlers.`);
  if (queue?.stuck_slots) notices.push(`Stuck slots of workers: ${queue.stuck_slots}. Their logs name the handlers.`);
  if (!data.status.has_metrics) notices.push("There are no charts, because the endpoint was started without metrics.");
  byId("notice").textContent = notices.join(" · ");
  byId("notice").hidden = !notices.length;
}

function tile(label, value, unit, chart, note) {
  return element("div", { class: "card tile" }, element("span", { class: "dim" }, label),
    element("b", {}, value, unit ? element("small", {}, unit) : null), chart, note ? element("span", { class: "dim note" }, note) : null);
}

function meter(used, limit, warns = true) {
  const share = Math.min(1, used / Math.max(1, limit));
  const bar = element("i", { class: warns && share > 0.8 ? "full" : undefined });
  bar.style.width = share * 100 + "%";
  bar.hidden = !used;
  return element("div", { class: "meter" }, bar);
}

function slotTiles(servers, queue) {
  const slots = (label, used, all) => tile(label, format.count(used), "", meter(used, all, false), `of ${format.count(all)}`);
  const own = name => sum(servers.map(server => server[name] ?? 0));
  const tiles = [];
  if (own("slots")) tiles.push(slots("Used slots", own("used_slots"), own("slots")));
  if (queue?.slots || queue?.calls) {
    const added = name => queue[name] - (data.earlierQueue?.[name] ?? 0);
    const [wait, unit] = format.seconds(added("waited_calls") ? added("waited_seconds") / added("waited_calls") : null).split(" ");
    tiles.push(slots("Used slots of workers", queue.used_slots, queue.slots),
      tile("Queue", format.count(queue.calls), "", null, "waiting calls"), tile("Waiting time", wait, unit, null, "mean of the calls that waited"));
  }
  return tiles;
}

function showTiles({ servers, queue }) {
  const all = seriesOf("");
  const now = recent(all);
  const spark = (values, kind) => sparkline(values, kind, 200, 30, POINTS);
  const [p50, p50Unit] = format.seconds(now.p50).split(" ");
  const [p99, p99Unit] = format.seconds(now.p99).split(" ");
  const tiles = [
    tile("Calls", format.rate(now.calls), "/s", spark(all.rate, "ok")),
    tile("Failed", format.percent(now.failed), "", spark(all.errors, "bad")),
    tile("Median latency", p50, p50Unit, spark(all.p50, "ok")),
    tile("99th percentile", p99, p99Unit, spark(all.p99, "slow")),
  ];
  if (servers.length) {
    const total = name => sum(servers.map(server => server[name]));
    const used = (label, name, show) =>
      tile(label, show(total(name)), "", meter(total(name), total("max_" + name)), `of ${show(total("max_" + name))}`);
    tiles.push(used("Connections", "connections", format.count), used("Memory for messages", "memory", format.bytes));
  }
  byId("tiles").replaceChildren(...tiles, ...slotTiles(servers, queue));
}

function showCharts() {
  const { times } = data.history;
  const series = seriesOf(selected);
  byId("scope-calls").textContent = selected || "all methods";
  byId("scope-latency").textContent = selected || "all unary methods";
  chart(byId("calls"), times, [
    { name: "calls/s", kind: "ok", values: series.rate },
    { name: "failed/s", kind: "bad", values: series.errors },
  ], { show: format.rate, points: POINTS });
  chart(byId("latency"), times, [
    { name: "p99", kind: "slow", values: series.p99 },
    { name: "p50", kind: "ok", values: series.p50 },
  ], { log: true, show: format.seconds, points: POINTS });
}

function showMethods({ servers }) {
  const kinds = new Map();
  if (side === "server") {
    for (const method of servers.flatMap(server => server.services).flatMap(service => service.methods)) kinds.set(method.name, method.kind);
  }
  for (const { side: of, method } of data.history.series) {
    if (of === side && method && !kinds.has(method)) kinds.set(method, "unary");
  }
  const rows = [...kinds].map(([name, kind]) => {
    const series = seriesOf(name);
    const now = recent(series);
    const dot = name.lastIndexOf(".") + 1;
    const label = [element("span", { class: "dim" }, name.slice(0, dot)), element("b", {}, name.slice(dot))];
    const row = element("tr", { tabindex: 0, "data-method": name, class: now.calls ? undefined : "idle", "aria-selected": name === selected },
      element("td", {}, label, kind === "unary" ? null : element("span", { class: "chip" }, kind)),
      element("td", {}, sparkline(series.rate, "ok", 320, 24, POINTS)),
      element("td", { class: "n" }, format.rate(now.calls)),
      element("td", { class: now.failed >= 0.01 ? "n failing" : "n" }, format.percent(now.failed)),
      element("td", { class: "n" }, format.seconds(now.p50)),
      element("td", { class: "n" }, format.seconds(now.p99)));
    row.onclick = () => {
      selected = selected === name ? "" : name;
      show();
    };
    row.onkeydown = event => event.key === "Enter" && row.click();
    return [now.calls, row];
  });
  rows.sort(([one], [other]) => other - one);
  const focused = document.activeElement?.dataset.method;
  byId("methods").tBodies[0].replaceChildren(...rows.map(([, row]) => row));
  rows.find(([, row]) => row.dataset.method === focused)?.[1].focus();
}

function showCluster({ cluster }) {
  byId("cluster").hidden = !cluster;
  if (!cluster) return;
  const live = cluster.nodes.filter(node => ["alive", "suspect"].includes(node.state));
  const others = cluster.nodes.length - live.length;
  byId("members").textContent = `${live.length} members` + (others ? `, ${others} gone` : "");
  const busiest = Math.max(8, ...cluster.nodes.map(node => node.calls ?? 0));
  const zones = Map.groupBy(cluster.nodes, node => node.zone ?? "");
  const names = [...zones.keys()].sort();
  byId("zones").replaceChildren(...names.map(zone => element("div", { class: "zone" },
    element("h3", {}, zone ? "Zone " + zone : "No zone"),
    element("div", { class: "nodes" }, zones.get(zone).map(node => {
      const state = node.state !== "alive" ? node.state : node.draining ? "draining" : node.degraded ? "degraded" : "alive";
      const local = node.id === cluster.local;
      const facts = [local && "this node", node.calls !== null && `${node.calls} calls`, state !== "alive" && state];
      const tags = Object.entries(node.tags).map(([name, value]) => `${name}=${value}`).join("\n");
      return element("div", { class: `node ${state}${local ? " local" : ""}`, title: `${node.address}\n${tags}` },
        element("strong", {}, node.id), element("span", { class: "dim" }, facts.filter(Boolean).join(" · ") || "alive"),
        node.calls === null ? null : meter(node.calls, busiest, false));
    })))));
}

function showServers({ servers }) {
  const cards = servers.flatMap(server => {
    const clients = server.clients.slice(0, 8);
    const refusals = Object.entries(server.refusals).filter(([, count]) => count).map(([reason, count]) =>
      element("tr", {}, element("td", {}, reason.replaceAll("_", " ")), element("td", { class: "n" }, format.count(count))));
    const table = (head, rows) => element("table", {},
      element("thead", {}, element("tr", {}, head.map((name, index) => element("th", { class: index ? "n" : undefined }, name)))), element("tbody", {}, rows));
    const where = servers.length > 1 ? ` of ${server.address}` : "";
    const more = server.connections > clients.length ? `the busiest ${clients.length} of ${server.connections}` : "";
    return [
      element("div", { class: "card" }, element("div", { class: "row" }, element("h2", {}, "Clients" + where), element("span", { class: "dim" }, more)),
        liveView.clientsTable(clients)),
      element("div", { class: "card" },
        element("div", { class: "row" }, element("h2", {}, "Refused calls and connections" + where), element("span", { class: "dim" }, refusals.length ? "" : "none")),
        refusals.length ? table(["Reason", "Since the start"], refusals) : null),
    ];
  });
  byId("servers").replaceChildren(...cards);
}

function show() {
  const sides = new Set(data.history.series.map(series => series.side));
  if (data.status.servers.length) sides.add("server");
  side ??= sides.has("server") ? "server" : "client";
  byId("sides").hidden = sides.size < 2;
  for (const button of byId("sides").children) {
    button.setAttribute("aria-pressed", button.dataset.side === side);
    button.onclick = () => {
      [side, selected] = [button.dataset.side, ""];
      show();
    };
  }
  for (const part of [showHeader, showTiles, showMethods, showCluster, showServers]) part(data.status);
  byId("live").replaceChildren(...liveView.cards(data.status));
  showCharts();
}

async function update() {
  let loaded = null;
  try {
    loaded = await Promise.all(["status", "history"].map(async path => (await fetch(path)).json()));
  } catch {
    byId("ready").textContent = "No connection";
    byId("ready").className = "pill bad";
  }
  setTimeout(update, INTERVAL_MS);
  if (loaded) {
    data = { status: loaded[0], history: loaded[1], earlierQueue: data?.status.queue };
    show();
  }
}

addEventListener("resize", () => data && showCharts());
update();
