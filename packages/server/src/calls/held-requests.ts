// The inputs of settle and extend. They accept every field of a reservation, so a caller can send it back as it is.

import * as v from "valibot";
import { optionalOf, resource } from "../base/json-schemas.ts";
import { checkRequest, id, ttlMs, used } from "./requests.ts";
import { reservation } from "./results.ts";

const needed = { ...checkRequest.entries, id, ttlMs: v.optional(ttlMs) };
const ignored = Object.keys(reservation.entries)
  .filter((name) => !(name in needed))
  .map((name) => [name, optionalOf(v.unknown(), "Ignored")]);
const held: typeof needed = { ...needed, ...Object.fromEntries(ignored) };

const HELD =
  "The response of /v1/reserve; or its `id` with its `requests`, or with the fields of its only request";

export const heldRequest = resource("HeldRequest", held, HELD);
export const settleRequest = resource("SettleRequest", { ...held, used: v.optional(used) }, HELD);
