import { createClient } from "rpcnet";

import { makeCalls, outcomeOf } from "../calls.js";

const client = (globalThis.rpcClient ??= createClient(process.env.NEXT_PUBLIC_RPC_URL));

export const check = () => outcomeOf(() => makeCalls(client));
