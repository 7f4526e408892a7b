// The section `webhook`: where the service reports the keys that reach a threshold.

import { optionError } from "tidegate/internal/options";
import {
  checked,
  convert,
  oneOrMany,
  optional,
  type SectionOf,
  secret,
  section,
  text,
} from "tidegate-schema";
import type { Feature } from "../../config/loading.ts";
import type { LimiterSettings } from "../policy-settings.ts";

/** Standard Webhooks: a prefix, and 24 to 64 bytes in base64. */
const ONE_SECRET = /\s*whsec_(?:[A-Za-z0-9+/]{4}){8,21}(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?\s*/
  .source;
const CREATE_SECRET = 'echo "whsec_$(openssl rand -base64 32)"';

/** A variable cannot hold a list, so "a,b" means two secrets. */
const secrets = convert(
  oneOrMany(
    secret(
      text(
        `"whsec_" and 24 to 64 random bytes in base64, as from \`${CREATE_SECRET}\``,
        new RegExp(`^${ONE_SECRET}(,${ONE_SECRET})*$`),
      ),
      "remove it, and put the secret in TIDEGATE_WEBHOOK_SECRET",
    ),
  ),
  (lines): readonly string[] => lines.flatMap((line) => line.split(",")).map((part) => part.trim()),
);

const entries = {
  // The path or the query of such a URL often contains a token, so no message may show it.
  url: optional(secret(checked(validateUrl, { type: "string" })), {
    description:
      "the URL that gets [a webhook](monitoring.md#a-webhook-for-thresholds) if a key reaches a threshold",
  }),
  secret: optional(secrets, {
    description: "the secret that signs it, `whsec_…`, best set in `TIDEGATE_WEBHOOK_SECRET`",
  }),
};

const schema = {
  webhook: optional(section(entries, "{ url: https://example.com/hooks/tidegate }")),
};

export type WebhookSettings = SectionOf<typeof schema>;

export const webhookFeature = {
  schema,
  check(_settings, loading) {
    loading.requireWith("webhook.url", "webhook.secret");
    loading.requireWith("webhook.secret", "webhook.url");
  },
  warn({ webhook, policies }) {
    const hasThresholds = Object.values(policies).some(({ thresholds }) => thresholds);
    if (webhook?.url === undefined || hasThresholds) return [];
    return ["webhook.url has no effect until a policy has thresholds"];
  },
} satisfies Feature<WebhookSettings & LimiterSettings> & { schema: object };

function validateUrl(field: string, value: unknown): string {
  const url = typeof value === "string" ? URL.parse(value) : null;
  if (url && /^https?:$/.test(url.protocol) && !url.username && !url.password) return url.href;
  throw optionError(field, "a URL with https:// or http://, and without user or password", value);
}
