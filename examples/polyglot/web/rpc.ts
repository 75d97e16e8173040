// Connects the generated clients with React. `run` generates contract.ts from schema.lock.

import { QueryClient } from "@tanstack/react-query";
import { useSyncExternalStore } from "react";
import { createClient } from "rpcnet";
import { queries } from "rpcnet/query";

import { ChatClient, RoomClient, serveTab } from "./contract.js";
import { showNotice } from "./notices.js";

export const cache = new QueryClient();
export const client = createClient("/rpc", { services: [serveTab({ notify: ({ text }) => showNotice(text) })] });
export const room = new RoomClient(client);
export const chat = new ChatClient(client);
export const api = queries(room);

const watch = (listener: () => void) => client.watch(listener);
export const useConnection = () => useSyncExternalStore(watch, () => client.state);
// A new connection may have another user, or none.
watch(() => void cache.invalidateQueries({ queryKey: ["session"] }));
