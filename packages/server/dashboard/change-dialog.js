// The dialog around every form: asks for the reason, sends the change, and shows why it was rejected.

import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { call } from "./api.js";
import { ProblemNotice, Reach, withFields } from "./components.js";
import { html } from "./html.js";
import { useService } from "./service.js";

/** @import { ChangeEntry } from "../src/node/resources.ts" */
/** @import { Problem } from "./api.js" */
/** @import { Form } from "./service.js" */

const AUTHOR = "tidegate-author";

/** @param {{ form: Form, saved: (change: ChangeEntry) => void, closed: () => void }} props */
export function ChangeDialog({ form, saved, closed }) {
  const { caller, deployment } = useService().status;
  const policy = useService().policies.find(({ name }) =>
    `${form.path}/`.startsWith(`policies/${name}/`),
  );
  const dialog = useRef(/** @type {HTMLDialogElement | null} */ (null));
  const [problem, setProblem] = useState(/** @type {Problem | undefined} */ (undefined));
  const [isSending, setSending] = useState(false);
  const warning = problem?.field === "keepCounts" && problem.detail;
  const close = () => dialog.current?.close();
  useLayoutEffect(() => {
    dialog.current?.showModal();
    addEventListener("hashchange", close);
    return () => removeEventListener("hashchange", close);
  }, []);
  useLayoutEffect(() => {
    if (problem) dialog.current?.scrollTo(0, dialog.current.scrollHeight);
  }, [problem]);

  /** @param {FormData} fields */
  const submit = async (fields) => {
    if (isSending) return;
    setSending(true);
    setProblem(undefined);
    const author = String(fields.get("author")).trim();
    sessionStorage.setItem(AUTHOR, author);
    const { path, method, revision } = form;
    const body = {
      ...form.read?.(fields),
      reason: fields.get("reason"),
      author: author || undefined,
      revision,
      ...(method === "PUT" && { keepCounts: !fields.has("acceptsFresh") }),
    };
    const answer = await call(path, { method, body });
    setSending(false);
    setProblem(answer.problem);
    if (answer.problem) return;
    saved(answer.data);
    close();
  };

  return html`<dialog ref=${dialog} aria-labelledby="form-title" onClose=${closed}
    onCancel=${(/** @type {Event} */ event) => isSending && event.preventDefault()}>
    <form class="stack" autocomplete="off" autocapitalize="none" onSubmit=${withFields(submit)}>
      <h2 id="form-title">${form.title}</h2>
      ${form.content}
      <${Reach} code=${policy?.code} />
      <div class="split">
        <label>Reason<input name="reason" required placeholder="e.g. a ticket number" /></label>
        <label>Author
          <input name="author" placeholder=${caller} defaultValue=${sessionStorage.getItem(AUTHOR)} />
        </label>
      </div>
      <${Difference} form=${form} />
      ${warning ? html`<${FreshLimit} warning=${warning} />` : html`<${ProblemNotice} problem=${problem} />`}
      ${problem?.status === 409 && !warning && html`<p>Nothing was saved. Cancel to see the current state.</p>`}
      <div class="actions submit">
        <small class="grow">${deployment}</small>
        <button type="button" disabled=${isSending} onClick=${close}>Cancel</button>
        <button class="primary ${form.isDangerous ? "bad" : ""}" aria-disabled=${isSending}>${form.action}</button>
      </div>
    </form>
  </dialog>`;
}

/** @param {{ warning: string }} props */
function FreshLimit({ warning }) {
  return html`<div class="notice warn stack" role="alert">
    <p>Not saved yet. ${warning}</p>
    <label class="choice"><input type="checkbox" name="acceptsFresh" />Hand out the fresh limit</label>
  </div>`;
}

/** Follows the fields of its form. @param {{ form: Form }} props */
function Difference({ form }) {
  const output = useRef(/** @type {HTMLOutputElement | null} */ (null));
  const [text, setText] = useState("");
  useLayoutEffect(() => {
    const element = /** @type {HTMLFormElement} */ (output.current?.form);
    const update = () => {
      const lines = form.difference?.(new FormData(element));
      setText(lines ? lines.join("\n") || "You have not changed a limit yet." : "");
    };
    element.addEventListener("input", update);
    new MutationObserver(update).observe(element, { childList: true, subtree: true });
    update();
  }, [form]);
  return html`<output ref=${output} class="notice accent" hidden=${!text}>${text}</output>`;
}
