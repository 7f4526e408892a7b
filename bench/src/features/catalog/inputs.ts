// The usual inputs of the limiter's features.

import { keys } from "../case.ts";
import { MEMORY, REDIS } from "../interfaces/limiters.ts";
import { CLIENT, GRPC, HTTP, RESP } from "../interfaces/service.ts";
import type { Combination } from "./call-case.ts";

export const FEW = keys(100);
/** A warm-up visits each key, so more would make the run too long. */
export const MANY = keys(10_000);

export const EVERY_FRONTEND: Combination = [[CLIENT, HTTP, GRPC, RESP], [FEW]];
export const MEMORY_AND_REDIS: Combination = [
  [MEMORY, REDIS],
  [FEW, MANY],
];
