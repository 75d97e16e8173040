import { createClient, RpcError } from "rpcnet";

import { Greeting, GreetingClient } from "./api.js";

const greeting = new GreetingClient(createClient("/rpc"));

const form = document.querySelector("form")!;
const input = document.querySelector("input")!;
const output = document.querySelector("output")!;

async function greet(): Promise<void> {
  try {
    const response = await greeting.greet({ request: { name: input.value } });
    show(response.message, "result");
  } catch (error) {
    // The handler's error arrives with its own type.
    if (Greeting.greet.isError(error) && error.value === "EmptyName") show("Please enter a name.", "error");
    else if (error instanceof RpcError && error.kind === "unauthenticated") show("Please log in.", "error");
    else show(`The call failed. If the server is running, see its log.\n${String(error)}`, "error");
  }
}

function show(text: string, kind: "result" | "error"): void {
  output.textContent = text;
  output.className = kind;
}

form.addEventListener("submit", (event) => {
  event.preventDefault();
  void greet();
});
void greet();
