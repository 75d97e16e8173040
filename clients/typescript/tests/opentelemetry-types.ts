// OpenTelemetry's own module fits the parameter. This file is not run.

import * as api from "@opentelemetry/api";
import { traceCalls } from "rpcnet/opentelemetry";

export const interceptor = traceCalls(api);
