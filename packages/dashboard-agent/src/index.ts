// The entry point "tidegate-dashboard-agent".

export { type JoinOptions, joinDashboard } from "./join-dashboard.ts";
