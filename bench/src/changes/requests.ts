// The policy that the benchmark "changes" changes, and its requests.

export const POLICIES =
  "policies: { api: { limits: [{ algorithm: token-bucket, capacity: 1000, refill: 1000/s }] } }";
export const OVERRIDES = "/admin/v1/policies/api/overrides";

/** Sends JSON, and returns the response. @throws if its status is an error. */
export async function send(method: string, port: number, path: string, body: object) {
  const request = {
    method,
    headers: { "content-type": "application/json" },
    body: JSON.stringify(body),
  };
  const response = await fetch(`http://127.0.0.1:${port}${path}`, request);
  if (!response.ok) throw new Error(await response.text());
  return (await response.json()) as Record<string, unknown>;
}
