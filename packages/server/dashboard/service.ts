// The context that all pages share: the status and the policies of the service, and a way to open a form.

import { createContext, type VNode } from "preact";
import { useContext } from "preact/hooks";
import type { ServiceStatus } from "../src/node/reports/status-resources.ts";
import type { PolicyList } from "../src/node/resources.ts";

/** Describes a form that changes the service. It is a snapshot, so polling does not alter an open form. */
export interface ChangeForm {
  title: string;
  submitLabel: string;
  isDangerous?: boolean;
  content: VNode;
  method: "POST" | "PUT" | "DELETE";
  path: string;
  /** The revision of the data that the form started with. */
  revision: number;
  /** Returns the members of the request's body that are specific to this form. */
  readBody?: (fields: FormData) => object;
  /** Returns a line for each edited limit. */
  describeEdits?: (fields: FormData) => string[];
  /** Returns why there is nothing to save, if so. */
  findNothingToSave?: (fields: FormData) => string | undefined;
  /** Returns the ids of the limits in the request, in their order. See limit-values.ts. */
  listSentLimits?: (fields: FormData) => number[];
}

interface Service extends PolicyList {
  status: ServiceStatus;
  /** Differs after each change of the configuration, so that resources are then fetched at once. */
  refreshKey: string;
  openForm: (form: ChangeForm) => void;
}

/** The default is never read, because every page is rendered inside the provider. */
export const ServiceContext = createContext({} as Service);

export const useService = () => useContext(ServiceContext);

export function useMayChange(policy: string) {
  const { mayChange, mayChangeAll } = useService().status;
  return mayChangeAll || mayChange.includes(policy);
}
