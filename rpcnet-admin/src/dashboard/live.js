/* global element, format */

// A failure stays on the page for this many seconds.
const RECENT_SECONDS = 60;
// Other errors are a part of normal operation.
const NORMAL_ERRORS = ["APPLICATION", "CANCELLED", "RESOURCE_EXHAUSTED"];
const SERVER_FAULTS = ["UNAVAILABLE", "INTERNAL"];

function liveTable(head, rows, textColumns = [0]) {
  const align = index => (textColumns.includes(index) ? "text" : "n");
  const cells = (tag, values) => element("tr", {}, values.map((value, index) => element(tag, { class: align(index) }, value)));
  return element("table", {}, element("thead", {}, cells("th", head)), element("tbody", {}, rows.map(row => cells("td", row))));
}

function liveCard(title, note, table) {
  return element("div", { class: "card" }, element("div", { class: "row" }, element("h2", {}, title), element("span", { class: "dim" }, note)), table);
}

function ago(seconds) {
  return seconds < 1 ? "now" : `${format.duration(seconds)} ago`;
}

function recentErrors(servers) {
  const errors = servers.flatMap(server => server.methods).flatMap(method => method.errors.map(error => ({ ...error, method: method.name })));
  return errors.filter(error => error.age_seconds < RECENT_SECONDS).sort((one, other) => one.age_seconds - other.age_seconds);
}

function isFault(error) {
  return !NORMAL_ERRORS.includes(error.kind) || SERVER_FAULTS.includes(error.class);
}

function isBroken(connection) {
  return connection.state !== "connected" && connection.last_error !== null;
}

// Returns a sentence for each problem that readiness does not show.
function problemsOf({ servers, outgoing }) {
  const methods = servers.flatMap(server => server.methods);
  const hung = methods.filter(method => method.overdue_seconds);
  const wasteful = methods.filter(method => method.needs_slots);
  const down = outgoing.filter(connection => connection.state === "disconnected");
  return [
    ...hung.map(method => `${method.name} hangs: a handler is ${format.duration(method.overdue_seconds)} overdue.`),
    ...wasteful.map(method => `${method.name} needs slots: its handlers wait until it is too late.`),
    ...down.slice(0, 3).map(connection => `No connection to ${connection.target}: ${connection.last_error.kind}.`),
  ];
}

function callsCard({ servers }) {
  const methods = servers.flatMap(server => server.methods).filter(method => Object.keys(method.waiting).length);
  const rows = methods.map(method => [
    method.name,
    Object.entries(method.waiting).map(([reason, calls]) => `${reason} (${format.count(calls)})`).join(", "),
    format.count(method.calls),
    element("span", { class: method.overdue_seconds ? "failing" : undefined }, format.duration(method.oldest_seconds)),
  ]);
  return rows.length && liveCard("Calls in flight", "older than a second", liveTable(["Method", "Waiting for", "Calls", "Oldest"], rows, [0, 1]));
}

function errorsCard({ servers }) {
  const rows = recentErrors(servers).map(error => [
    error.method,
    element("span", { class: isFault(error) ? "failing" : undefined }, error.class ?? error.kind),
    error.dependency ?? "",
    format.count(error.count),
    ago(error.age_seconds),
  ]);
  return rows.length && liveCard("Errors", "of the last minute", liveTable(["Method", "Kind", "Dependency", "Since the start", "Last"], rows, [0, 1, 2]));
}

function outgoingCard({ outgoing }) {
  const rows = outgoing.slice(0, 8).map(connection => [
    connection.target,
    element("span", { class: isBroken(connection) ? "failing" : undefined }, connection.state),
    connection.last_error ? `${connection.last_error.message} (${ago(connection.last_error.age_seconds)})` : "",
  ]);
  const note = outgoing.length > rows.length ? `the first ${rows.length}` : "";
  return rows.length && liveCard("Outgoing connections", note, liveTable(["Server", "State", "Last error"], rows, [0, 1, 2]));
}

function liveCards(status) {
  return [callsCard, errorsCard, outgoingCard].map(card => card(status)).filter(Boolean);
}

function clientsTable(clients) {
  const rows = clients.map(client => [
    element("span", { title: client.address }, client.name ?? client.address),
    client.carrier,
    format.count(client.recent_calls),
    format.bytes(client.recent_request_bytes + client.recent_response_bytes),
    format.count(client.calls),
    format.bytes(client.memory),
    format.seconds(client.round_trip_seconds),
  ]);
  return liveTable(["Client", "Transport", "Calls in 10 s", "Bytes in 10 s", "In flight", "Memory", "Round trip"], rows);
}

globalThis.liveView = { problemsOf, cards: liveCards, clientsTable };
