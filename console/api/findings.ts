/** Shows the findings of `quoratectl doctor`, each with a short title, links to its subjects, and its details. */
import type { Finding, Subject } from '../../ctl/inspect/index.ts';
import type { FindingBlock, Route, Text } from '../protocol.ts';
import { code } from './blocks.ts';
import { bytesOfId } from './request.ts';
import { formatSearch } from './search.ts';

const LEVELS: readonly Finding['level'][] = ['critical', 'warning', 'hint'];
/** The most subjects and descriptions of one block. */
const GROUP_MAX = 10;

/** Returns the blocks by severity. Findings of one kind, such as the full disks of three members, share a block. */
export function findingBlocks(findings: readonly Finding[]): readonly FindingBlock[] {
  const groups = new Map<string, [Finding, ...Finding[]]>();
  for (const finding of findings.toSorted((a, b) => rankOf(a) - rankOf(b))) {
    const id = JSON.stringify([finding.level, finding.code, finding.effect, finding.advice]);
    const group = groups.get(id);
    if (group === undefined) groups.set(id, [finding]);
    else group.push(finding);
  }
  return [...groups.values()].map((group): FindingBlock => {
    const [{ level, code: kind, headline, effect, advice }] = group;
    const subjects = new Map(group.flatMap((one) => one.subjects ?? []).map((one) => [`${one.kind} ${one.name}`, one]));
    const links = kind === 'queue-schedules-overdue' ? scheduleLinks(group) : [...subjects.values()].map(linkTo);
    return {
      kind: 'finding',
      id: [kind, ...subjects.keys()].slice(0, 2).join(' '),
      tone: level === 'hint' ? 'neutral' : level,
      title: group.length === 1 ? headline : `${headline}, and ${group.length - 1} more like it`,
      subjects: links.slice(0, GROUP_MAX),
      descriptions: group.slice(0, GROUP_MAX).map((one) => one.what),
      effect,
      advice,
    };
  });
}

/** Within a level, a deadlock comes first, and then other stuck work, because an application already suffers from it. */
function rankOf({ level, code: kind, subjects = [] }: Finding): number {
  const isWork = subjects.some((subject) => subject.kind !== 'member' && subject.kind !== 'store');
  return LEVELS.indexOf(level) * 3 + (kind === 'waiting-circle' ? 0 : isWork ? 1 : 2);
}

export const SIZES: Route = { screen: 'keys', view: 'size' };

/** Links to the first overdue schedules of each queue. */
function scheduleLinks(findings: readonly Finding[]): readonly Text[] {
  const perQueue = Math.max(1, Math.floor(GROUP_MAX / findings.length));
  return findings.flatMap(({ subjects = [], items = [] }) =>
    subjects.flatMap(({ name }) =>
      items
        .slice(0, perQueue)
        .map(({ name: id }) =>
          code(`${name}: ${id}`, { screen: 'queue', name, view: 'schedules', from: formatSearch(id) }),
        ),
    ),
  );
}

function linkTo({ kind, name }: Subject): Text {
  switch (kind) {
    case 'store':
      return { text: 'What fills the store', to: SIZES };
    case 'member':
      return code(name, { screen: 'members' });
    case 'lock':
      return code(bytesOfId(name), { screen: 'lock', name });
    case 'outbox':
      return code(name);
    case 'feed':
    case 'partition-set':
    case 'work-set':
    case 'queue':
    case 'schedule':
      return code(name, { screen: kind, name });
  }
}
