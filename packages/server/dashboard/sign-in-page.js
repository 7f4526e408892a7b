// Asks for a token after the service has rejected the caller.

import { hasToken, setToken } from "./api.js";
import { PageHead, ProblemNotice, withFields } from "./components.js";
import { html } from "./html.js";

/** @param {{ problem: import("./api.js").Problem }} props */
export function SignInPage({ problem }) {
  /** @param {FormData} fields */
  const submit = (fields) => setToken(String(fields.get("token")).trim());
  return html`<main class="sign-in">
    <form class="card" onSubmit=${withFields(submit)}>
      <p class="brand"><img src="dashboard/icon.svg" alt="" />Tidegate</p>
      <${PageHead} title="Sign in" note="Enter a token with the read or admin permission. Only this tab stores it." />
      ${(hasToken() || problem.status === 403) && html`<${ProblemNotice} problem=${problem} />`}
      <label>Token<input name="token" type="password" required pattern="[ -~]+" autocomplete="off" autofocus /></label>
      <button class="primary">Sign in</button>
      ${hasToken() && html`<button type="button" onClick=${() => setToken()}>Sign out</button>`}
    </form>
  </main>`;
}
