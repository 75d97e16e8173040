// The login form and the layout of the page.

import { QueryClientProvider, useMutation, useQuery } from "@tanstack/react-query";
import { StrictMode, useEffect, useState } from "react";
import { createRoot } from "react-dom/client";

import { Assistant } from "./assistant.js";
import { Failure, Notices } from "./notices.js";
import { Messages, People } from "./room.js";
import { cache, useConnection } from "./rpc.js";
import { Upload } from "./upload.js";

/** Reads, starts or ends the login session. This needs HTTP, because only its responses can set the cookie. */
async function session(method: "GET" | "PUT" | "DELETE", body?: string): Promise<string> {
  const response = await fetch("/session", { method, body });
  const text = await response.text();
  if (!response.ok) throw new Error(text || response.statusText);
  return text;
}

const checkSession = () => cache.invalidateQueries({ queryKey: ["session"] });

function App() {
  const { data: name, error } = useQuery({ queryKey: ["session"], queryFn: () => session("GET") });
  return name === undefined ? <Failure error={error} /> : <Page name={name} />;
}

function Page({ name }: { name: string }) {
  const [firstName] = useState(name);
  useEffect(() => {
    // A new page has neither the data nor the connection of the previous user.
    if (name !== firstName) location.reload();
  }, [name, firstName]);
  return firstName ? <Workspace name={firstName} /> : <Login />;
}

function Login() {
  const logIn = useMutation({ mutationFn: (name: string) => session("PUT", name), onSuccess: checkSession });
  return (
    <main className="login">
      <section>
        <h1>Polyglot</h1>
        <p className="hint">React, a Rust director and Python workers, with one contract. Any name works.</p>
        <form action={(form) => logIn.mutate(String(form.get("name")))}>
          <input name="name" aria-label="Name" placeholder="Your name" maxLength={24} required autoFocus />
          <button disabled={logIn.isPending}>Log in</button>
        </form>
        <Failure error={logIn.error} />
      </section>
    </main>
  );
}

function Workspace({ name }: { name: string }) {
  const state = useConnection();
  const logOut = useMutation({ mutationFn: () => session("DELETE"), onSuccess: checkSession, networkMode: "always" });
  return (
    <>
      <header>
        <h1>Polyglot</h1>
        <span className={`connection ${state}`} role="status">
          {state === "connected" ? "Connected" : "Connecting…"}
        </span>
        <strong>{name}</strong>
        <button className="quiet" onClick={() => logOut.mutate()}>
          Log out
        </button>
      </header>
      <Failure error={logOut.error} />
      <main className="workspace">
        <Messages me={name} />
        <People />
        <Assistant />
        <Upload />
      </main>
      <Notices />
    </>
  );
}

createRoot(document.getElementById("root")!).render(
  <StrictMode>
    <QueryClientProvider client={cache}>
      <App />
    </QueryClientProvider>
  </StrictMode>,
);
