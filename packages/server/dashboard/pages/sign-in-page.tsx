// Asks for a token after the service has rejected the caller.

import { hasToken, type Problem, signIn, signOut } from "../api.ts";
import { readText, withFields } from "../components/form-events.ts";
import { PageHead, ProblemNotice } from "../components/layout.tsx";

export function SignInPage({ problem }: { problem: Problem }) {
  const submit = (fields: FormData) => signIn(readText(fields, "token"));

  return (
    <main class="sign-in">
      <form class="card" onSubmit={withFields(submit)}>
        <p class="brand">
          <img src="dashboard/icon.svg" alt="" />
          Tidegate
        </p>
        <PageHead
          title="Sign in"
          note="Enter a token with the read or admin permission. Only this tab stores it."
        />
        <p class="muted">
          If you have not configured one, run <code>tidegate token show</code> on the service's
          machine.
        </p>
        {(hasToken() || problem.status === 403) && <ProblemNotice problem={problem} />}
        <label>
          Token
          <input
            name="token"
            type="password"
            required
            pattern="[ -~]+"
            autocomplete="off"
            autofocus
          />
        </label>
        <button type="submit" class="primary">
          Sign in
        </button>
        {hasToken() && (
          <button type="button" onClick={signOut}>
            Sign out
          </button>
        )}
      </form>
    </main>
  );
}
