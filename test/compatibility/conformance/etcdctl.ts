/** Runs etcdctl against a cluster, and normalizes its output so that two clusters can be compared. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import type { Members } from '../../harness/etcd.ts';

const timeoutMs = 30_000;

export interface CommandOutput {
  readonly exitCode: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs etcdctl with `stdin` as its complete input. `folder` is searched for the executable first. */
export function etcdctl(
  endpoints: readonly string[],
  args: readonly string[],
  stdin = '',
  folder?: string,
): Promise<CommandOutput> {
  return new Promise((resolve, reject) => {
    const options = { env: { PATH: process.env['PATH'], ETCDCTL_API: '3' }, timeout: timeoutMs };
    const child = execFile(
      folder === undefined ? 'etcdctl' : join(folder, 'etcdctl'),
      ['--endpoints', endpoints.join(','), ...args],
      options,
      (error, stdout, stderr) => {
        const exitCode = error === null ? 0 : error.code;
        if (typeof exitCode === 'number') resolve({ exitCode, stdout, stderr });
        else reject(new Error(`etcdctl ${args.join(' ')} did not end by itself: ${stderr}`, { cause: error }));
      },
    );
    // A command that does not read stdin may exit before the input is written.
    child.stdin?.on('error', () => undefined);
    child.stdin?.end(stdin);
  });
}

/**
 * Normalizes what always differs between two clusters: addresses become member names, IDs `<id>`, log timestamps
 * `<time>`, and the Raft term 0. Padding is collapsed, and lines that are ordered by random IDs are sorted.
 */
export function comparableOutput(output: CommandOutput, cluster: Members, inIdOrder = false): CommandOutput {
  const comparable = (text: string): string => {
    const lines = withNames(text, cluster)
      .replaceAll(/"(cluster_id|member_id|raft_term)":\d+/g, '"$1":0')
      .replaceAll(/"(ClusterID|MemberID|RaftTerm|ID)" : \d+/g, '"$1" : 0')
      .replaceAll(/\b[0-9a-f]{13,16}\b/g, '<id>')
      .replaceAll(/"ts":"[^"]*"/g, '"ts":"<time>"')
      .replaceAll(/client-[0-9a-f-]{36}/g, 'client-<id>')
      .replaceAll(/"took":"[^"]*"/g, '"took":"<time>"')
      .replaceAll(/ took = \S+/g, ' took = <time>')
      .replaceAll(/([ -])\1+/g, '$1')
      .split('\n');
    return (inIdOrder ? lines.toSorted() : lines).join('\n');
  };
  return { ...output, stdout: comparable(output.stdout), stderr: comparable(output.stderr) };
}

function withNames(text: string, cluster: Members): string {
  return cluster.members.reduce(
    (named, { spec }) =>
      named
        .replaceAll(spec.endpoint, `<client of ${spec.name}>`)
        .replaceAll(spec.peerUrl.replace('http://', ''), `<peer of ${spec.name}>`),
    text,
  );
}
