// The frontend for forward auth: URLs on the HTTP port that a proxy asks before it passes a request on. `open`
// gives the section `forwardAuth` (forward-auth-settings.ts) to the handler of these URLs (forward-auth-route.ts).

import { requirePolicy } from "../../node/policy-settings.ts";
import type { Frontend } from "../frontend.ts";
import { joinedForm } from "../key-forms.ts";
import { proxyProblems } from "../proxy-policy.ts";
import {
  FORWARD_AUTH_PREFIX,
  type ForwardAuthEndpoint,
  forwardAuthSchema,
} from "./forward-auth-settings.ts";

export const forwardAuthFrontend: Frontend<typeof forwardAuthSchema> = {
  schema: forwardAuthSchema,

  check(settings, loading) {
    for (const [name, { policy, key, trustedHops }] of Object.entries(settings.forwardAuth)) {
      requirePolicy(settings, ["forwardAuth", name, "policy"], policy, loading);
      // A header can fall back to the IP address, so only these two never use it.
      const ignoresIp = key.every((part) => part === "path" || part === "method");
      if (trustedHops && ignoresIp) {
        loading.unused.push(
          `forwardAuth.${name}.trustedHops has no effect, because the key has no ip`,
        );
      }
    }
  },

  validatePolicy(policy, { forwardAuth }) {
    const endpoints = Object.entries(forwardAuth).filter(
      ([, endpoint]) => endpoint.policy === policy.name,
    );
    return proxyProblems(
      policy,
      endpoints.map(([name, endpoint]) => ({ ...endpoint, path: ["forwardAuth", name] })),
    );
  },

  keyForms: ({ forwardAuth }) =>
    Object.entries(forwardAuth).map(([name, { policy, key }]) =>
      joinedForm(`forwardAuth.${name}`, policy, key),
    ),

  describe: ({ forwardAuth }) => ({
    "Forward auth": Object.entries(forwardAuth).map(([name, endpoint]) =>
      describeEndpoint(name, endpoint),
    ),
  }),

  async open(context, { forwardAuth }) {
    const { createForwardAuthRoute } = await import("./forward-auth-route.ts");
    let current = new Map(Object.entries(forwardAuth));
    context.httpRoutes[`${FORWARD_AUTH_PREFIX}*`] = createForwardAuthRoute(context, (name) =>
      current.get(name),
    );
    return {
      reload(settings) {
        current = new Map(Object.entries(settings.forwardAuth));
      },
    };
  },
};

function describeEndpoint(
  name: string,
  { policy, key, plan, planHeader }: ForwardAuthEndpoint,
): string {
  const line = `${FORWARD_AUTH_PREFIX}${name}: ${policy} by ${key.join(" and ")}`;

  const planSources: string[] = [];
  if (planHeader) planSources.push(`from ${planHeader}`);
  if (plan) planSources.push(plan);
  return planSources.length === 0 ? line : `${line}, plan ${planSources.join(", or else ")}`;
}
