// The entry point "tidegate/login": protects passwords and one-time codes from guessing.

export { attemptLogin, type LoginResult } from "./attempt-login.ts";
export type { LoginAttempt } from "./login-attempt.ts";
export { type LoginPolicies, type LoginPolicyOptions, loginPolicies } from "./login-policies.ts";
