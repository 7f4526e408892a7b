// The data and the function that all pages share.

import { createContext } from "preact";
import { useContext } from "preact/hooks";

/** @import { PolicyList, ServiceStatus } from "../src/node/resources.ts" */

/**
 * @typedef {object} Form A change that waits for its reason. Live updates do not affect it.
 * @property {string} title
 * @property {string} action label of the button
 * @property {boolean} [isDangerous]
 * @property {import("preact").VNode} content
 * @property {string} method
 * @property {string} path
 * @property {number} revision of the data that the form started with
 * @property {(fields: FormData) => object} [read] returns further members of the request
 * @property {(fields: FormData) => string[] | undefined} [difference] describes the changed limits
 */

/**
 * @typedef {object} Shared
 * @property {ServiceStatus} status
 * @property {string} version differs after each change of the configuration
 * @property {(form: Form) => void} open
 */

export const Service = createContext(/** @type {PolicyList & Shared} */ ({}));

export const useService = () => useContext(Service);

/** Returns a test of the caller's permission to change a policy. */
export function useMayChange() {
  const { mayChange, mayChangeAll } = useService().status;
  return (/** @type {string} */ policy) => mayChangeAll || mayChange.includes(policy);
}

/** @param {string} name of a policy */
export const useTraffic = (name) =>
  useService().status.traffic.find(({ policy }) => policy === name);
