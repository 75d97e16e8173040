"use client";

import { useEffect, useState } from "react";

import { check } from "../rpc.js";

export default function Page() {
  const [outcome, setOutcome] = useState();
  useEffect(() => void check().then(setOutcome), []);
  return outcome ? <output>{outcome}</output> : null;
}
