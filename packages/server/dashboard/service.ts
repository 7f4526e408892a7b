// The data and the function that all pages share.

import { createContext, type VNode } from "preact";
import { useContext } from "preact/hooks";
import type { PolicyList, ServiceStatus } from "../src/node/resources.ts";

/** A change that waits for its reason. Live updates do not affect it. */
export interface Form {
  title: string;
  /** Label of the button. */
  action: string;
  isDangerous?: boolean;
  content: VNode;
  method: string;
  path: string;
  /** The revision of the data that the form started with. */
  revision: number;
  /** Returns further members of the request. */
  read?: (fields: FormData) => object;
  /** Describes the changed limits. */
  difference?: (fields: FormData) => string[] | undefined;
}

interface Shared {
  status: ServiceStatus;
  /** Differs after each change of the configuration. */
  version: string;
  open: (form: Form) => void;
}

export const Service = createContext({} as PolicyList & Shared);

export const useService = () => useContext(Service);

/** Returns a test of the caller's permission to change a policy. */
export function useMayChange() {
  const { mayChange, mayChangeAll } = useService().status;
  return (policy: string) => mayChangeAll || mayChange.includes(policy);
}

export const useTraffic = (policyName: string) =>
  useService().status.traffic.find(({ policy }) => policy === policyName);
