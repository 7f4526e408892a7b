// The frontend of the gates: URLs on the HTTP port that a proxy asks before it passes a request on. `open`
// gives the section `gates` (gate-settings.ts) to the handler of these URLs (gate-route.ts).

import { requirePolicy } from "../../node/policy-settings.ts";
import type { Frontend } from "../frontend.ts";
import { joinedForm } from "../key-forms.ts";
import { proxyProblems } from "../proxy-policy.ts";
import { GATE_PREFIX, gateSchema } from "./gate-settings.ts";

export const gateFrontend: Frontend<typeof gateSchema> = {
  schema: gateSchema,
  check(settings, loading) {
    for (const [name, { policy, key, trustedHops }] of Object.entries(settings.gates)) {
      requirePolicy(settings, ["gates", name, "policy"], policy, loading);
      if (trustedHops > 0 && key.every((part) => part === "path" || part === "method"))
        loading.unused.push(
          `gates.${name}.trustedHops has no effect, because the key has no address`,
        );
    }
  },
  validatePolicy(policy, { gates }) {
    const own = Object.entries(gates).filter(([, gate]) => gate.policy === policy.name);
    return proxyProblems(
      policy,
      own.map(([name, gate]) => ({ ...gate, path: ["gates", name] })),
    );
  },
  keyForms: ({ gates }) =>
    Object.entries(gates).map(([name, { policy, key }]) =>
      joinedForm(`gates.${name}`, policy, key),
    ),
  describe: ({ gates }) => ({
    Gates: Object.entries(gates).map(([name, { policy, key, plan, planHeader }]) => {
      const plans = [planHeader && `from ${planHeader}`, plan].filter(Boolean).join(", or else ");
      return `${GATE_PREFIX}${name}: ${policy} by ${key.join(" and ")}${plans && `, plan ${plans}`}`;
    }),
  }),
  async open(context, { gates }) {
    const { createGateRoute } = await import("./gate-route.ts");
    let current = new Map(Object.entries(gates));
    context.httpRoutes[`${GATE_PREFIX}*`] = createGateRoute(context, (name) => current.get(name));
    return {
      reload(settings) {
        current = new Map(Object.entries(settings.gates));
      },
    };
  },
};
