// An upload whose progress is the number of bytes that the server has received.

import { useMutation } from "@tanstack/react-query";
import { type ChangeEvent, useState } from "react";

import { Failure } from "./notices.js";
import { room } from "./rpc.js";

export function Upload() {
  const [received, setReceived] = useState(0);
  const upload = useMutation({
    async mutationFn(file: File) {
      setReceived(0);
      for await (const bytes of room.upload({}, file)) setReceived(Number(bytes));
    },
  });
  const file = upload.variables;

  function start({ target }: ChangeEvent<HTMLInputElement>) {
    if (target.files?.length) upload.mutate(target.files[0]);
    target.value = ""; // The same file can be chosen again.
  }

  return (
    <section>
      <div className="title">
        <h2>Upload</h2>
        <label className="quiet">
          Choose a file
          <input type="file" disabled={upload.isPending} onChange={start} />
        </label>
      </div>
      <progress aria-label="Progress" value={received} max={file?.size} />
      <p className="hint">
        {file
          ? `${file.name}: ${received.toLocaleString()} bytes received`
          : "The server counts the bytes, and stores nothing."}
      </p>
      <Failure error={upload.error} />
    </section>
  );
}
