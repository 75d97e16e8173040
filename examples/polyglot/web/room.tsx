// A resumable stream, a query and two mutations.

import { experimental_streamedQuery as streamedQuery, useMutation, useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { Failure } from "./notices.js";
import { api, room } from "./rpc.js";

const PEOPLE_REFRESH_MS = 3000;

const countTabs = (count: number) => (count === 1 ? "1 tab" : `${count} tabs`);

export function Messages({ me }: { me: string }) {
  const [text, setText] = useState("");
  const messages = useQuery({
    queryKey: ["messages"],
    queryFn: streamedQuery({ streamFn: ({ signal }) => room.messages({ start: 0 }, { signal }) }),
    // The stream resumes by itself, so the query never starts over.
    staleTime: Infinity,
    retry: false,
  });
  const post = useMutation({ ...api.post.mutationOptions(), onSuccess: () => setText("") });
  return (
    <section className="messages">
      <h2>Messages</h2>
      <div role="log" aria-label="Messages" tabIndex={0}>
        {!messages.data?.length && <p className="hint">No messages yet. Say hello.</p>}
        <ol>
          {messages.data?.map((message, position) => (
            <li key={position} className={message.author === me ? "own" : undefined}>
              <small>{message.author}</small> <p>{message.text}</p>
            </li>
          ))}
        </ol>
      </div>
      <form action={() => post.mutate({ text })}>
        <input
          aria-label="New message"
          placeholder="Write to everyone"
          value={text}
          onChange={(event) => setText(event.target.value)}
          readOnly={post.isPending}
          required
        />
        <button disabled={post.isPending}>Send</button>
      </form>
      <Failure error={post.error ?? messages.error} />
    </section>
  );
}

export function People() {
  const people = useQuery({ ...api.people.queryOptions({}), refetchInterval: PEOPLE_REFRESH_MS });
  const wave = useMutation(api.wave.mutationOptions());
  return (
    <section className="people">
      <h2>Online</h2>
      <ul>
        {people.data?.map(({ name, tabs }) => (
          <li key={name}>
            <span className="avatar" aria-hidden>
              {[...name][0]}
            </span>
            <strong>{name}</strong>
            <small>{countTabs(tabs)}</small>
            <button className="quiet" aria-label={`Wave at ${name}`} onClick={() => wave.mutate({ to: name })}>
              Wave
            </button>
          </li>
        ))}
      </ul>
      <p className="hint" role="status">
        {wave.isSuccess
          ? `Reached ${countTabs(wave.data)} of ${wave.variables.to}.`
          : "A wave reaches all tabs of one person."}
      </p>
      <Failure error={wave.error ?? people.error} />
    </section>
  );
}
