import { once } from "node:events";
import net from "node:net";

/** Starts an HTTP proxy that leads only to a local `port`. While it is down, it discards all data. */
export async function startNetwork(port) {
  const sockets = new Set();
  let isDown = false;

  function forward(from, to) {
    from.on("data", (data) => isDown || to.write(data));
    from.on("close", () => isDown || to.end());
  }

  function track(socket) {
    sockets.add(socket);
    return socket.on("error", () => {}).on("close", () => sockets.delete(socket));
  }

  const listener = net.createServer((near) => {
    track(near).once("data", (request) => {
      if (isDown) return;
      const far = track(net.connect(port, "127.0.0.1"));
      if (String(request).startsWith("CONNECT")) near.write("HTTP/1.1 200 OK\r\n\r\n");
      else far.write(request);
      forward(near, far);
      forward(far, near);
    });
  });
  await once(listener.listen(0, "127.0.0.1").unref(), "listening");
  return {
    url: `http://127.0.0.1:${listener.address().port}`,
    fail() {
      isDown = true;
    },
    recover() {
      sockets.forEach((socket) => socket.destroy());
      isDown = false;
    },
  };
}
