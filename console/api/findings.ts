/** Shows the findings of `quoratectl doctor`. */
import type { Finding } from '../../ctl/inspect/index.js';
import type { Notice } from '../protocol.js';
import { notice } from './blocks.js';

/** Findings that differ only in their subject, such as the full disks of three members, share one notice. */
export function findingNotices(findings: readonly Finding[]): readonly Notice[] {
  const notices = new Map<string, Notice>();
  for (const { level, what, effect, advice } of findings) {
    const key = JSON.stringify([level, effect, advice]);
    const earlier = notices.get(key);
    const title = earlier === undefined ? what : `${earlier.title}\n${what}`;
    const lines = [effect && `Effect: ${effect}`, advice && `What to do: ${advice}`];
    notices.set(key, notice(level === 'hint' ? 'neutral' : level, title, ...lines));
  }
  return [...notices.values()];
}
