// The section `forwardAuth`. Each endpoint is a URL that a proxy asks before it passes a request on.

import { MAX_UNITS, validateProxyRange } from "tidegate/internal/options";
import {
  checkedText,
  convert,
  described,
  either,
  list,
  named,
  type OutputOf,
  oneOrMany,
  optional,
  section,
  text,
  whole,
} from "tidegate-schema";
import { policyReference } from "../../node/policy-settings.ts";
import type { KeyPart } from "../key-parts.ts";

/** The start of the path of every endpoint. */
export const FORWARD_AUTH_PREFIX = "/forward-auth/";

const EXAMPLE = "{ policy: api, key: ip }";

const keyPart = text(
  "ip, path, method, or a header such as header:X-Api-Key (without a space)",
  /^(ip|path|method|header:[\w-]+)$/,
  { examples: ["ip", "path", "method", "header:X-Api-Key"] },
);

/** The parts of a key, in lower case. Repeats are dropped, because a repeated header could make the key too long. */
const key = convert(oneOrMany(keyPart), (parts): readonly KeyPart[] => [
  ...new Set(parts.map((part) => part.toLowerCase() as KeyPart)),
]);

const ranges = list(checkedText(validateProxyRange), "a list of at least one IP range", { min: 1 });
const MAX_HOPS = 16;
const proxies = either((input) => !Array.isArray(input), whole(0, MAX_HOPS), ranges);

const endpoint = section(
  {
    policy: described(policyReference, "the policy that decides"),
    key: described(key, "the parts of the key: `ip`, `path`, `method` or `header:NAME`"),
    cost: optional(whole(1, MAX_UNITS), { default: 1, description: "units that a request takes" }),
    plan: optional(text("a plan's name"), {
      description: "the plan of requests for which `planHeader` names none",
      otherwise: "the `limits` of the policy",
    }),
    planHeader: optional(text("the name of a header, such as X-Plan", /^[\w-]+$/), {
      description:
        "a header with the name of a plan. The proxy must [set it itself](forward-auth.md#choose-a-plan)",
    }),
    deniedStatus: optional(whole(400, 599), {
      description: "status of a denial instead of 429, for a proxy that passes on only some",
    }),
    trustedHops: optional(proxies, {
      description:
        "the load balancers at the end of X-Forwarded-For: their number or IP ranges; by default, the private ones",
    }),
  },
  EXAMPLE,
);

const name = text('1 to 64 letters, digits, "_" or "-"', /^[\w-]{1,64}$/);

export const forwardAuthSchema = {
  forwardAuth: optional(named(name, endpoint, `{ web: ${EXAMPLE} }`), {
    default: {},
    reloads: true,
    description:
      "[URLs that nginx, HAProxy, Caddy or Traefik ask](forward-auth.md#choose-the-key), each with a policy and a key",
  }),
};

export type ForwardAuthEndpoint = OutputOf<typeof endpoint>;
