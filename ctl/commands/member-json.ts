/** Converts a member's state to the JSON of `status`, `doctor` and `top`, with timestamps in ISO 8601 format. */
import { type MemberView, roleOf } from '../doctor/cluster-view.js';
import { jsonBytes } from '../output/text.js';

export function memberJson(member: MemberView): object {
  const { id, name, address, isLearner, problem, report, status, events } = member;
  return {
    id,
    name,
    address,
    isLearner,
    role: roleOf(member),
    problem,
    look: report && plain({ ...report, role: undefined }),
    status: status && plain({ ...status, endpoint: undefined }),
    events: events.length === 0 ? undefined : events.map((event) => plain(event)),
  };
}

function plain(value: unknown, name = ''): unknown {
  if (typeof value === 'number' && (name === 'wallTimeMs' || name === 'certificateEndsMs')) {
    return value === 0 ? undefined : new Date(value).toISOString();
  }
  if (value instanceof Uint8Array) return jsonBytes(value);
  if (Array.isArray(value)) return value.map((item) => plain(item));
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, plain(item, key)]));
}
