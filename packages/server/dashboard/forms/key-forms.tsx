// The short forms that change a key: block, unblock and reset.

import { markExact } from "tidegate/internal/options";
import type { Explanation } from "../../src/node/reports/explanation-resources.ts";
import { readText } from "../components/form-events.ts";
import { TextField } from "../components/text-field.tsx";
import type { ChangeForm } from "../service.ts";
import { ExpiryField, ReachField, readExpiry, readReach } from "./override-fields.tsx";
import { AffectedKeys, asFormKey, describeMatches, type Target, TargetFacts } from "./target.tsx";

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
        <ExpiryField name="end" initial="1 hour" />
      </>
    ),
    method: "PUT",
    path: `policies/${policy}/overrides`,
    revision,
    readBody: (fields) => ({
      key: readReach(fields, key),
      blocked: true,
      ...readExpiry(readText(fields, "end")),
    }),
  };
}

/** A key is blocked either by an override, which may be for a pattern, or by its policy after too many requests. */
export function unblockForm(explanation: Explanation): ChangeForm {
  const { policy, override, layers, revision } = explanation;
  const request = {
    submitLabel: "Unblock",
    method: "POST",
    path: `policies/${policy}/unblock`,
    revision,
  } as const;

  if (override?.blocked) {
    const { key } = override;
    const isInFile = layers?.some(
      (layer) => layer.key === key && layer.blocked && !layer.origin && !layer.code,
    );
    const hint = "The file blocks this key. To unblock it for good, delete the block there.";
    return {
      ...request,
      title: describeMatches(key) ? "Unblock many keys" : "Unblock a key",
      content: (
        <>
          <AffectedKeys target={{ policy, key, revision }} />
          {isInFile && (
            <TextField label="Unblock for" name="for" required defaultValue="1 day" hint={hint} />
          )}
        </>
      ),
      readBody: (fields) => ({ key, for: fields.get("for") ?? undefined }),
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
