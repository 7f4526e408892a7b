// The inputs of settle and extend. They accept every field of a reservation, so a caller can send it back as it is.

import * as v from "valibot";
import { optionalOf, resource } from "../base/json-schemas.ts";
import { callId, ttlMs, usedCost } from "./request-fields.ts";
import { checkRequest } from "./requests.ts";
import { reservation } from "./results.ts";

const needed = { ...checkRequest.entries, id: callId, ttlMs: v.optional(ttlMs) };
const ignored = Object.keys(reservation.entries)
  .filter((name) => !(name in needed))
  .map((name) => [
    name,
    optionalOf(
      v.unknown(),
      "This field is ignored. It is accepted so that you can send a reservation back unchanged.",
    ),
  ]);
const held: typeof needed = { ...needed, ...Object.fromEntries(ignored) };

const HELD =
  "Send the response of /v1/reserve unchanged. You may also send just its `id`, together with its " +
  "`requests` or with the fields of its only request.";

export const heldRequest = resource("HeldRequest", held, HELD);
export const settleRequest = resource(
  "SettleRequest",
  { ...held, used: v.optional(usedCost) },
  HELD,
);
