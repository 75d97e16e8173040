// Methods without an error type.

import { LampClient } from "./generated/plain.js";
import { collect, equal, open } from "./support.js";

const connect = async ({ plain }) => new LampClient(await open(plain.ws));

export async function plainValuesArrive(settings) {
  const lamp = await connect(settings);
  equal(await lamp.toggle(), undefined);
  equal(await lamp.brightness(), 7);
  equal(await collect(lamp.fade({ steps: 3 })), [2, 1, 0]);
}

export async function unexpectedErrorHasAClassAndNoInternalText(settings) {
  const lamp = await connect(settings);
  const failure = await lamp.dim({ level: "secret" }).catch((error) => error);
  equal(failure.value, { class: "INTERNAL", message: "the handler failed: see the log of the server" });
}
