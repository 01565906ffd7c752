/**
 * The findings that members send as sentences, and that `quoratectl doctor` reads as a code with fields. Released members
 * send these sentences and released versions of quoratectl parse them, so they are part of the protocol: do not reword
 * them. A new finding gets a code and numeric fields in diagnosis.proto instead, as `StuckWork` and `ResourceUse` have.
 */

/** The reason with which a stopped member refuses its peers' streams. They report it as the problem of that peer. */
export const OTHER_HISTORY = "this member's log has another history than its cluster's";

/** The reason with which a starting member with an empty data directory refuses its peers' streams. */
export const NO_DATA = 'no member yet, and no data';

/** The code of the advisory about a member with the data of an earlier cluster. `doctor` reports it as critical. */
export const DATA_LEFT_BEHIND = 'data-left-behind';

/** The fields of each code. */
interface Findings {
  'no-leader': { duration: string; obstacle: string };
  'second-cluster': { address: string; clusterId: bigint };
  'cluster-mismatch': { callerClusterId: bigint; clusterId: bigint };
  'low-quota': { percent: number; quotaBytes: number };
  'low-memory': { heapBytes: number; heapLimitBytes: number };
  'low-disk': { freeBytes: number; neededBytes: number };
  'low-inodes': { freeFiles: number };
  'member-joined': { name: string; isLearner: boolean };
  'member-removed': { name: string };
  'leader-transfer': { to: string };
}

export type FindingCode = keyof Findings;

interface Sentence<Fields> {
  readonly format: (fields: Fields) => string;
  readonly pattern: RegExp;
  readonly parse: (...groups: string[]) => Fields;
}

const SENTENCES: { readonly [Code in FindingCode]: Sentence<Findings[Code]> } = {
  'no-leader': {
    format: ({ duration, obstacle }) => `there has been no leader for ${duration}: ${obstacle}`,
    pattern: /^there has been no leader for (.*?): (.*)/s,
    parse: (duration, obstacle) => ({ duration, obstacle }),
  },
  'second-cluster': {
    format: ({ address, clusterId }) =>
      `two clusters accept writes: ${address} runs the cluster ${clusterId.toString(16)}, which lists the address of this member. Stop all members of one cluster`,
    pattern: /^two clusters accept writes: (\S+) runs the cluster ([\da-f]+)/,
    parse: (address, id) => ({ address, clusterId: BigInt(`0x${id}`) }),
  },
  'cluster-mismatch': {
    format: ({ callerClusterId, clusterId }) =>
      `cluster id mismatch: ${callerClusterId.toString(16)}, this member's is ${clusterId.toString(16)}`,
    pattern: /cluster id mismatch: ([\da-f]+), this member's is ([\da-f]+)/,
    parse: (caller, own) => ({ callerClusterId: BigInt(`0x${caller}`), clusterId: BigInt(`0x${own}`) }),
  },
  'low-quota': {
    format: ({ percent, quotaBytes }) => `keys and history take ${percent} % of ${quotaBytes} bytes`,
    pattern: /^keys and history take (\d+) % of (\d+)/,
    parse: (percent, quota) => ({ percent: Number(percent), quotaBytes: Number(quota) }),
  },
  'low-memory': {
    format: ({ heapBytes, heapLimitBytes }) =>
      `${heapBytes} bytes of memory are taken, the limit is ${heapLimitBytes}: see --max-old-space-size of Node.js`,
    pattern: /^(\d+) bytes of memory are taken, the limit is (\d+)/,
    parse: (taken, limit) => ({ heapBytes: Number(taken), heapLimitBytes: Number(limit) }),
  },
  'low-disk': {
    format: ({ freeBytes, neededBytes }) =>
      `the disk has ${freeBytes} bytes left, and at ${neededBytes} puts are refused`,
    pattern: /^the disk has (\d+) bytes left, and at (\d+)/,
    parse: (free, needed) => ({ freeBytes: Number(free), neededBytes: Number(needed) }),
  },
  'low-inodes': {
    format: ({ freeFiles }) => `the disk takes only ${freeFiles} more files, and puts are refused`,
    pattern: /^the disk takes only (\d+) more files/,
    parse: (free) => ({ freeFiles: Number(free) }),
  },
  'member-joined': {
    format: ({ name, isLearner }) => `${name} has joined the cluster${isLearner ? ' as a learner' : ''}`,
    pattern: /^(.*) has joined the cluster(.*)/s,
    parse: (name, role) => ({ name, isLearner: role !== '' }),
  },
  'member-removed': {
    format: ({ name }) => `${name} was removed from the cluster`,
    pattern: /^(.*) was removed from the cluster$/s,
    parse: (name) => ({ name }),
  },
  'leader-transfer': {
    format: ({ to }) => `it is transferring leadership to ${to}`,
    pattern: /it is transferring leadership to (.*)/s,
    parse: (to) => ({ to }),
  },
};

export function formatFinding<Code extends FindingCode>(code: Code, fields: Findings[Code]): string {
  return SENTENCES[code].format(fields);
}

/** Returns the fields of the first of `texts` that is a finding with this code. */
export function parseFinding<Code extends FindingCode>(code: Code, ...texts: string[]): Findings[Code] | undefined {
  const { pattern, parse } = SENTENCES[code];
  const match = texts.map((text) => pattern.exec(text)).find((found) => found !== null);
  return match && parse(...match.slice(1));
}
