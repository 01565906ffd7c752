import type { ConfState } from '../../../../server/raft/types.ts';
import type { World } from '../world/world.ts';

/**
 * Returns every configuration that is or may yet be in effect: the committed one, and the uncommitted ones in any log
 * or in any message sent.
 */
export function possibleConfs({ checks, hosts, running }: World): readonly ConfState[] {
  const confs = [checks.reference.now.conf, ...running.map(({ running: { node } }) => node.core.conf)];
  for (const { disk } of hosts.values()) {
    for (let { lastIndex: index } = disk.image; index > checks.committed.index; index -= 1) {
      const entry = checks.entries.get({ index, term: disk.image.termAt(index) ?? 0 });
      if (entry?.kind === 'conf') confs.push(entry.conf);
    }
  }
  for (const { index, conf } of checks.confsSent) if (index > checks.committed.index) confs.push(conf);
  return confs.filter(({ voters }) => voters.length > 0);
}
