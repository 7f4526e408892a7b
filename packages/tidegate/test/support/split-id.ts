import type { CheckRequest, IdOptions } from "tidegate";

/** Returns the arguments of a call for a request that has its id, as `settle` and `checkEach` take it. */
export function splitId<Request extends CheckRequest & Pick<IdOptions, "id">>({
  id,
  ...request
}: Request) {
  return [request, { id }] as const;
}
