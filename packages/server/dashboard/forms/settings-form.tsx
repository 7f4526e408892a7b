// The forms that change the settings of a key. They show its table with the values that a save would give it. The
// service works those out, so they are the ones that will apply.

import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import type { Setting, SettingList } from "../../src/node/reports/explanation-resources.ts";
import type { OverrideEntry } from "../../src/node/resources.ts";
import { type ApiResult, callApi } from "../api.ts";
import { watchFields, withValue } from "../components/form-events.ts";
import { Facts, Loading } from "../components/layout.tsx";
import { Outlook, SettingsTable, useRelevant } from "../components/settings-table.tsx";
import { TextField } from "../components/text-field.tsx";
import { withLocalTimes } from "../format.ts";
import { type ChangeForm, useService } from "../service.ts";
import { SingleLimitFields } from "./limit-fields.tsx";
import { fieldName } from "./limit-values.ts";
import { ExpiryField, ReachField, readReach } from "./override-fields.tsx";
import {
  findOverwritten,
  isOwnFlag,
  type Line,
  type LineEdit,
  listLines,
  NEW_LIMIT,
  readEdits,
  removalOf,
} from "./setting-lines.ts";
import { AffectedKeys, type Target, TargetFacts } from "./target.tsx";

const TYPING_PAUSE_MS = 200;

/** The key as the form has loaded it. The form's content keeps this up to date for the request. */
interface Loaded {
  list?: SettingList | undefined;
  lines: Line[];
}

/** Without a key, the form has a field for it. */
type FormTarget = Omit<Target, "key"> & { key?: string; mayBeExact?: boolean };

export function settingsForm(target: FormTarget): ChangeForm {
  const loaded: Loaded = { lines: [] };
  const editsIn = (fields: FormData) => readEdits(fields, loaded.lines);

  return {
    title: "Edit the settings of a key",
    submitLabel: "Save",
    content: <KeyAndSettings target={target} loaded={loaded} />,
    method: "PUT",
    path: `policies/${target.policy}/settings`,
    revision: target.revision,
    readBody: (fields) => ({
      key: readReach(fields, target.key ?? String(fields.get("key")).trim()),
      revision: loaded.list?.revision,
      ...toLists(editsIn(fields)),
    }),
    findNothingToSave: (fields) => findObstacle(editsIn(fields), loaded.lines),
    listSentLimits: (fields) => editsIn(fields).flatMap(({ id, set }) => (set ? id : [])),
  };
}

function findObstacle(edits: readonly LineEdit[], lines: readonly Line[]): string | undefined {
  if (edits.length === 0) return "change a value first";
  const line = findOverwritten(edits, lines);
  if (line === undefined) return undefined;
  const rank = line.change?.until === undefined ? "standing" : "temporary";
  return `${line.label} already has a ${rank} change, so edit that one, or also remove it`;
}

function toLists(edits: readonly LineEdit[]) {
  return {
    set: edits.flatMap(({ set }) => set ?? []),
    remove: edits.flatMap(({ remove }) => remove ?? []),
  };
}

/** Returns the key's settings after a request. The result is empty until this very request is answered. */
function usePreview(policy: string, request: object | undefined): ApiResult<SettingList> {
  const json = JSON.stringify(request);
  const [answer, setAnswer] = useState<{ json: string; result: ApiResult<SettingList> }>();

  useEffect(() => {
    if (request === undefined) return undefined;
    let isCancelled = false;
    const timer = window.setTimeout(async () => {
      const options = { method: "POST", body: request, onlyReads: true };
      const result = await callApi<SettingList>(`policies/${policy}/settings/preview`, options);
      if (!isCancelled) setAnswer({ json, result });
    }, TYPING_PAUSE_MS);
    return () => {
      isCancelled = true;
      clearTimeout(timer);
    };
  }, [json]);

  return answer !== undefined && answer.json === json ? answer.result : {};
}

/** Returns what `read` makes of the fields of the form around an element, as they are edited. */
function useFields<Result>(read: (fields: FormData) => Result, initial: Result) {
  const element = useRef<HTMLDivElement>(null);
  const [json, setJson] = useState(JSON.stringify(initial));

  useLayoutEffect(() => {
    const form = element.current!.closest("form")!;
    const update = () => setJson(JSON.stringify(read(new FormData(form))));
    update();
    return watchFields(form, update);
  }, [read]);

  return [element, JSON.parse(json) as Result] as const;
}

function KeyAndSettings({ target, loaded }: { target: FormTarget; loaded: Loaded }) {
  const [typed, setTyped] = useState(target.key ?? "");
  const [element, key] = useFields((fields) => readReach(fields, typed), typed);
  const { data, problem } = usePreview(target.policy, key === "" ? undefined : { key });
  Object.assign(loaded, { list: data }, data === undefined && { lines: [] });

  return (
    <div ref={element} class="stack wide">
      <TargetFacts target={target} />
      {target.key === undefined && (
        <TextField
          label="Key, pattern or IP range"
          name="key"
          required
          placeholder="e.g. user:42, trial-* or 10.0.0.0/8"
          onInput={withValue((text) => setTyped(text.trim()))}
        />
      )}
      <ReachField value={typed} mayBeExact={target.mayBeExact ?? true} />
      {key === "" && <p class="muted">Enter a key to see its settings.</p>}
      {key !== "" && !data && <Loading problem={problem} />}
      {data && (
        <SettingFields policy={target.policy} requestKey={key} list={data} loaded={loaded} />
      )}
    </div>
  );
}

interface SettingFieldsProps {
  policy: string;
  requestKey: string;
  list: SettingList;
  loaded: Loaded;
}

function SettingFields({ policy, requestKey, list, loaded }: SettingFieldsProps) {
  const relevant = useRelevant(policy, list.settings);
  const [lines, setLines] = useState(() => listLines(list, relevant));
  loaded.lines = lines;
  const [element, edits] = useFields((fields) => readEdits(fields, lines), []);
  const preview = usePreview(
    policy,
    edits.length > 0 ? { key: requestKey, ...toLists(edits) } : undefined,
  );
  const after = edits.length > 0 ? preview.data?.settings : list.settings;

  // A new plan may bring other limits, and so does a new limit.
  const added = after?.filter(
    ({ setting }) => !list.settings.some((row) => row.setting === setting),
  );
  const renderLine = (line: Line, id: number) => {
    const isFirst = lines[id - 1]?.setting !== line.setting && line !== NEW_LIMIT;
    const row = after?.find(({ setting }) => setting === line.setting);
    return (
      <tr key={id}>
        <th scope="row">{line.label}</th>
        <LineFields
          policy={policy}
          line={line}
          id={id}
          isEdited={edits.some((edit) => edit.id === id)}
        />
        <td data-label="After saving">{isFirst && (after ? <Outlook row={row} /> : "…")}</td>
      </tr>
    );
  };

  return (
    <div ref={element} class="stack">
      <SettingsTable columns={["Setting", "Value", "End", "After saving"]}>
        {lines.map(renderLine)}
        {added?.map((row) => (
          <AddedRow row={row} />
        ))}
      </SettingsTable>
      <div>
        <button type="button" onClick={() => setLines([...lines, NEW_LIMIT])}>
          Add a limit
        </button>
      </div>
      {preview.problem && (
        <p class="notice warn">
          No preview: {preview.problem.detail.replace(/set\[\d+\]\.(limits\[0\]\.)?/g, "")}
        </p>
      )}
    </div>
  );
}

function AddedRow({ row }: { row: Setting }) {
  return (
    <tr>
      <th scope="row">{row.label}</th>
      <td colSpan={2} />
      <td data-label="After saving">
        <Outlook row={row} />
      </td>
    </tr>
  );
}

interface LineProps {
  policy: string;
  line: Line;
  id: number;
}

/** A value that is not the key's own can get an end only together with another value. */
function LineFields({ isEdited, ...props }: LineProps & { isEdited: boolean }) {
  const { line, id } = props;
  const hasFields = line.setting !== "only" && line.change?.blocked !== false;

  return (
    <>
      <td>
        {hasFields ? <ValueFields {...props} /> : (line.change?.summary ?? "off")}
        {(line.change || line === NEW_LIMIT) && (
          <Checkbox name={fieldName(id, "remove")} label="Remove this change" />
        )}
      </td>
      <td>
        {hasFields && (line.change || isEdited) && (
          <ExpiryField name={fieldName(id, "for")} initial={line.end} />
        )}
      </td>
    </>
  );
}

function ValueFields({ policy, line, id }: LineProps) {
  const { setting, value, change } = line;
  const name = fieldName(id, setting);
  const [chosen, setChosen] = useState(value.plan);
  const plans = useService().policies.find((entry) => entry.name === policy)?.definition.plans;

  if (setting === "block" || setting === "unlimited") {
    const isOn = Boolean(value.blocked || value.unlimited);
    const label = setting === "block" ? "Blocked" : "Unlimited";
    return <Checkbox name={name} label={label} isOn={isOn} disabled={isOn && !isOwnFlag(line)} />;
  }
  if (setting === "billingDay") {
    return (
      <TextField
        label="Billing day"
        name={name}
        defaultValue={value.billingDay}
        placeholder="e.g. 15"
      />
    );
  }
  if (setting === "plan") {
    const names = new Set([...Object.keys(plans ?? {}), ...(value.plan ? [value.plan] : [])]);
    return (
      <select name={name} aria-label="Plan" onChange={withValue(setChosen)}>
        {(change || !value.plan) && <option value="">not assigned</option>}
        {Array.from(names, (plan) => (
          <option selected={plan === chosen}>{plan}</option>
        ))}
      </select>
    );
  }

  const [limit] = value.limits ?? [];
  return (
    <>
      {(limit || line === NEW_LIMIT) && <SingleLimitFields id={id} initial={limit} isOfKey />}
      {line !== NEW_LIMIT && (
        <Checkbox name={fieldName(id, "off")} label="Off" isOn={Boolean(value.off)} />
      )}
    </>
  );
}

function Checkbox({
  label,
  isOn = false,
  ...attributes
}: {
  name: string;
  label: string;
  isOn?: boolean;
  disabled?: boolean;
}) {
  return (
    <label class="choice">
      <input type="checkbox" defaultChecked={isOn} {...attributes} />
      {label}
    </label>
  );
}

/** Removes one change of one setting. `target` has the key or the pattern of that change. */
export function removalForm(
  target: Target,
  { setting, label }: Setting,
  change: OverrideEntry,
): ChangeForm {
  const request = { key: target.key, remove: [removalOf(setting, change)] };

  function AfterRemoval() {
    const { data, problem } = usePreview(target.policy, request);
    if (!data) return <Loading problem={problem} />;
    const row = data.settings.find((other) => other.setting === setting);
    return (
      <Facts
        of={{
          Setting: label,
          Removed: withLocalTimes(change.summary),
          Result: <Outlook row={row} />,
        }}
      />
    );
  }

  return {
    title: "Remove a change",
    submitLabel: "Remove",
    content: (
      <>
        <AffectedKeys target={target} />
        <AfterRemoval />
      </>
    ),
    method: "PUT",
    path: `policies/${target.policy}/settings`,
    revision: target.revision,
    readBody: () => request,
  };
}
