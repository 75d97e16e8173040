import { createClient } from "rpcnet";

import { Greeting, GreetingClient } from "./api.js";

const greeting = new GreetingClient(createClient("ws://127.0.0.1:7480"));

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
    else show(`The call failed. Is the server running?\n${String(error)}`, "error");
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
