// The entry point "tidegate-dashboard".

export { type JoinOptions, joinDashboard } from "./join-dashboard.ts";
