/** Maximum duration of an expiring lock: 7 days. The state machine enforces it, so all releases must agree on it. */
export const DURATION_MS_MAX = 7 * 86_400_000;
