// The short forms that change a key: block, unblock, reset, and remove its override.

import { markExact } from "tidegate/internal/options";
import type { Explanation } from "../../src/node/reports/explanation-resources.ts";
import type { OverrideEntry } from "../../src/node/resources.ts";
import type { ChangeForm } from "../service.ts";
import { ExpiryField, ReachField, readExpiry, readReach } from "./override-fields.tsx";
import { OverridePreview, sortOf } from "./override-preview.tsx";
import { asFormKey, describeMatches, type Target, TargetFacts } from "./target.tsx";

export function blockForm(target: Target): ChangeForm {
  const { policy, revision } = target;
  const key = asFormKey(target.key);

  return {
    title: "Block a key",
    submitLabel: "Block",
    isDangerous: true,
    content: (
      <>
        <TargetFacts target={target} />
        <ReachField value={key} />
        <ExpiryField />
        <OverridePreview policy={policy} value={key} readChange={() => ({ sorts: ["block"] })} />
      </>
    ),
    method: "PUT",
    path: `policies/${policy}/overrides`,
    revision,
    readBody: (fields) => ({ key: readReach(fields, key), blocked: true, ...readExpiry(fields) }),
  };
}

/** A key is blocked either by an override, which may be for a pattern, or by its policy after too many requests. */
export function unblockForm(explanation: Explanation): ChangeForm {
  const { policy, override, revision } = explanation;
  const request = {
    submitLabel: "Unblock",
    method: "POST",
    path: `policies/${policy}/unblock`,
    revision,
  } as const;

  if (override?.blocked) {
    const { key } = override;
    return {
      ...request,
      title: describeMatches(key) ? "Unblock many keys" : "Unblock a key",
      content: <AffectedKeys target={{ policy, key, revision }} />,
      readBody: () => ({ key }),
    };
  }

  return {
    ...request,
    title: "Unblock a key",
    content: (
      <>
        <TargetFacts target={explanation} />
        <p>
          The counts stay. If a limit is used up, reset that limit first, or the key may be blocked
          again.
        </p>
      </>
    ),
    readBody: () => ({ key: markExact(explanation.key) }),
  };
}

export function resetForm(explanation: Explanation): ChangeForm {
  const { policy, key, revision, definitions } = explanation;

  return {
    title: "Reset a key",
    submitLabel: "Reset",
    isDangerous: true,
    content: (
      <>
        <TargetFacts target={explanation} />
        {definitions.length > 1 && (
          <label>
            Limit
            <select name="limit">
              <option value="">all limits</option>
              {definitions.map(({ name }) => (
                <option>{name}</option>
              ))}
            </select>
          </label>
        )}
        {definitions.some((definition) => "keepPrevious" in definition) && (
          <label class="choice">
            <input type="checkbox" name="previous" />
            Also clear the total of the previous period. Its closed period stays.
          </label>
        )}
        <p class="notice warn">The key gets its units back. A reset cannot be undone.</p>
      </>
    ),
    method: "POST",
    path: `policies/${policy}/reset`,
    revision,
    readBody: (fields) => ({
      key: markExact(key),
      limit: fields.get("limit") || undefined,
      previous: fields.has("previous"),
    }),
  };
}

const REMOVED = {
  block: "block",
  lift: "unblock",
  limits: "override",
  plan: "plan",
  day: "billing day",
};

export function removeOverrideForm(target: Target, override: OverrideEntry): ChangeForm {
  const change = override.origin?.id;

  return {
    title: `Remove the ${REMOVED[sortOf(override.topLayer ?? override)]}`,
    submitLabel: "Remove",
    content: (
      <>
        <AffectedKeys target={target} />
        <OverridePreview
          policy={target.policy}
          value={target.key}
          readChange={() => ({ sorts: [], change })}
        />
      </>
    ),
    method: "DELETE",
    path: `policies/${target.policy}/overrides`,
    revision: target.revision,
    readBody: () => ({ key: target.key, change }),
  };
}

function AffectedKeys({ target }: { target: Target }) {
  const matches = describeMatches(target.key);

  return (
    <>
      <TargetFacts target={target} />
      {matches && <p class="notice warn">This affects {matches}.</p>}
    </>
  );
}
