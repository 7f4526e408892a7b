// The door of the gates: URLs on the HTTP port that a proxy asks before it passes a request on.

import type { Door } from "../door.ts";
import { joinedForm } from "../key-forms.ts";
import { validateForProxy } from "../proxy-policy.ts";
import { GATE_PREFIX } from "./gate.ts";

export const gateDoor: Door = {
  validatePolicy({ name, options }, { gates }) {
    if ([...(gates?.values() ?? [])].some(({ policy }) => policy === name))
      validateForProxy("the policy of a gate", name, options);
  },
  keyForms({ gates = new Map() }) {
    return Array.from(gates, ([name, { policy, key }]) => joinedForm(`gates.${name}`, policy, key));
  },
  async open(context, { gates }) {
    const { createGateHandler } = await import("./gate-route.ts");
    let current = gates;
    const handler = createGateHandler(context, (name) => current?.get(name));
    context.httpRoutes[`${GATE_PREFIX}*`] = handler;
    return {
      reload(configuration) {
        current = configuration.gates;
      },
    };
  },
};
