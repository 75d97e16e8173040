// Tokens that Python workers stream through the director.

import { experimental_streamedQuery as streamedQuery, useQuery } from "@tanstack/react-query";
import { Fragment, useState } from "react";

import { Failure } from "./notices.js";
import { chat } from "./rpc.js";

interface Question {
  prompt: string;
  askedAt: number;
}

export function Assistant() {
  const [prompt, setPrompt] = useState("What if a worker is killed?");
  const [question, setQuestion] = useState<Question>();
  return (
    <section>
      <h2>Assistant</h2>
      <form action={() => setQuestion({ prompt, askedAt: Date.now() })}>
        <input aria-label="Prompt" value={prompt} onChange={(event) => setPrompt(event.target.value)} required />
        <button>Ask</button>
      </form>
      {question ? (
        <Answer {...question} />
      ) : (
        <p className="hint">Python workers answer. Kill one, and another continues.</p>
      )}
    </section>
  );
}

function Answer({ prompt, askedAt }: Question) {
  const answer = useQuery({
    queryKey: ["answer", prompt, askedAt],
    queryFn: streamedQuery({ streamFn: ({ signal }) => chat.answer({ prompt, start: 0 }, { signal }) }),
    staleTime: Infinity,
    retry: false,
  });
  return (
    <>
      <p id="answer" aria-live="polite" aria-busy={answer.isFetching}>
        {answer.data?.map(({ text, worker }, position, tokens) => (
          <Fragment key={position}>
            {worker !== tokens[position - 1]?.worker && <small>{worker}</small>}
            <span>{text}</span>
          </Fragment>
        ))}
      </p>
      <Failure error={answer.error} />
    </>
  );
}
