// Forwards TCP connections, and disturbs them on request. The tests control it over HTTP, so that browsers can, too.

import { once } from "node:events";
import http from "node:http";
import net from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

class Relay {
  #links = []; // All connections that were forwarded.
  #isStalled = false;
  #status; // The HTTP status for new connections, while the server is away.
  #bytesPerSecond = Infinity; // From the client.

  async listen(port) {
    const server = net.createServer({ noDelay: true }, (near) => this.#accept(near, Number(port)));
    await once(server.listen(0, "127.0.0.1"), "listening");
    return server.address().port;
  }

  /** Holds back the data of the open connections. */
  stallOpen() {
    for (const link of this.#links) link.gate = gate();
  }

  /** Holds back the data of later connections as well. */
  stallAll() {
    this.stallOpen();
    this.#isStalled = true;
  }

  /** Closes the connections, and answers new ones as a proxy without a server does. */
  refuse(status) {
    this.#status = status;
    for (const link of this.#links) link.near.destroy();
  }

  throttle(bytesPerSecond) {
    this.#bytesPerSecond = Number(bytesPerSecond);
  }

  restore() {
    this.#status = undefined;
    this.#isStalled = false;
    for (const link of this.#links) link.gate?.open();
  }

  /** Waits until one connection is left, and returns its number. */
  async survivor() {
    for (;;) {
      const open = this.#links.filter((link) => !link.near.closed);
      if (open.length <= 1) return this.#links.indexOf(open[0]);
      await Promise.race(open.map((link) => link.closed));
    }
  }

  #accept(near, port) {
    near.on("error", () => near.destroy());
    if (this.#status) {
      const response = `HTTP/1.1 ${this.#status} Away\r\ncontent-length: 0\r\n\r\n`;
      near.once("data", () => near.end(response));
      return;
    }
    const far = net.connect({ host: "127.0.0.1", port, noDelay: true });
    far.on("error", () => far.destroy());
    const closed = new Promise((resolve) => near.on("close", resolve));
    const link = { near, closed, gate: this.#isStalled ? gate() : undefined };
    this.#links.push(link);
    void this.#forward(link, near, far, () => this.#bytesPerSecond);
    void this.#forward(link, far, near, () => Infinity);
  }

  async #forward(link, from, to, rate) {
    const PART_BYTES = 1024;
    try {
      for await (const data of from) {
        await link.gate;
        for (let start = 0; start < data.length; start += PART_BYTES) {
          const part = data.subarray(start, start + PART_BYTES);
          if (rate() < Infinity) await sleep((1000 * part.length) / rate());
          to.write(part);
        }
      }
      to.end();
    } catch {
      to.destroy();
    }
  }
}

function gate() {
  let open;
  return Object.assign(new Promise((resolve) => (open = resolve)), { open });
}

/** Returns the URL of the control. `/NAME/METHOD/ARGUMENT` calls a method of the relay with that name. */
export async function startRelays() {
  const relays = new Map();
  const server = http.createServer(async (request, response) => {
    const [, name, method, argument] = request.url.split("/");
    if (!relays.has(name)) relays.set(name, new Relay());
    const result = await relays.get(name)[method](argument);
    response.writeHead(200, { "access-control-allow-origin": "*", connection: "close" });
    response.end(JSON.stringify(result ?? null));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `http://127.0.0.1:${server.address().port}`;
}
