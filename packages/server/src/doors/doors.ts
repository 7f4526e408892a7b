// The list of doors.

import type { Configuration } from "../configuration.ts";
import type { PolicyRules } from "../node/control/policy-rules.ts";
import { adminDoor } from "./admin/admin-door.ts";
import type { Door } from "./door.ts";
import { envoyDoor } from "./envoy/envoy-door.ts";
import { gateDoor } from "./gate/gate-door.ts";
import { grpcDoor } from "./grpc/grpc-door.ts";
import { httpDoor } from "./http/http-door.ts";
import { respDoor } from "./resp/resp-door.ts";

/** They open in this order: a door without a port stands before the door whose port it uses. */
export const DOORS = {
  envoy: envoyDoor,
  grpc: grpcDoor,
  gate: gateDoor,
  http: httpDoor,
  admin: adminDoor,
  resp: respDoor,
};

/** Returns the demands of all doors on policies and keys. */
export function policyRulesOf(configuration: Configuration, running = configuration): PolicyRules {
  const doors: Door[] = Object.values(DOORS);
  const forms = doors.flatMap((door) => door.keyForms?.(configuration) ?? []);
  return {
    validate(policy) {
      for (const door of doors) door.validatePolicy?.(policy, configuration, running);
    },
    keyForms: Map.groupBy(forms, ({ policy }) => policy),
  };
}
