// The section `history`: how long the traffic is kept, and in which form its keys are.

import {
  duration,
  flag,
  optional,
  type SectionOf,
  secret,
  section,
  text,
  word,
} from "tidegate-schema";
import type { Feature } from "../../config/loading.ts";

/** The defaults are in HISTORY_DEFAULTS, because a dashboard passes on only the settings that are written. */
const entries = {
  enabled: optional(flag, {
    otherwise: "`true`",
    description: "whether the node records the [history](admin.md#what-happened-last-night)",
  }),
  keep: optional(duration({ range: "from 1h to 7d", minMs: 3_600_000, maxMs: 604_800_000 }), {
    otherwise: "`7d`",
    description: "how long the history is kept, `1h` to `7d`",
  }),
  keys: optional(word(["plain", "hashed", "off"]), {
    otherwise: "`plain`",
    description: "how the history keeps keys: `plain`, `hashed` with `history.secret`, or `off`",
  }),
  secret: optional(
    secret(
      text("a string of at least 16 characters, the same on all nodes", /^[\s\S]{16}/),
      "remove it, and put the secret in TIDEGATE_HISTORY_SECRET",
    ),
    { description: "for `history.keys: hashed`: at least 16 characters, the same on all nodes" },
  ),
};

const schema = { history: optional(section(entries, "{ keep: 2d }"), { default: {} }) };

export type HistorySettings = SectionOf<typeof schema>;

export const historyFeature = {
  schema,
  check({ history }, loading) {
    if (history?.keys !== "hashed" || loading.isSet("history.secret")) return;
    const wrong = "is missing: without it, anybody could find a key by hashing guesses";
    const remedy =
      "set TIDEGATE_HISTORY_SECRET on all nodes to the output of `openssl rand -hex 24`";
    loading.report("history.secret", { wrong, remedy }, "history.keys");
  },
} satisfies Feature<HistorySettings> & { schema: object };
