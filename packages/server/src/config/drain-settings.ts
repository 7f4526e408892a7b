// The section `drain`: how a service stops.

import { duration, optional, section } from "tidegate-schema";

const timeout = optional(duration({ range: "from 1ms to 1h", maxMs: 3_600_000 }), {
  default: "10s",
  description: "how long the service waits for calls in flight when it stops, `1ms` to `1h`",
});

const delay = optional(duration({ range: "from 1ms to 1h", maxMs: 3_600_000 }), {
  description:
    "how long the service still accepts calls when it stops, so that proxies can drop it first; `1ms` to `1h`",
  otherwise: "none; `5s` in `tidegate ratelimit`",
});

export const drainSchema = {
  drain: optional(section({ delay, timeout }, "{ timeout: 10s }"), { default: {} }),
};
