import { check } from "../rpc.js";

export const dynamic = "force-dynamic";

export const GET = async () => new Response(await check());
