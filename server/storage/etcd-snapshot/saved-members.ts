/** Reads the member list in a snapshot of etcd. A backup of Quorate has none. */
import { type BoltReader, readAs } from './bolt-reader.ts';

export interface SourceMember {
  /** Empty if the member was added but has never started. */
  readonly name: string;
  readonly peerUrls: readonly string[];
}

/** Throws BackupError. */
export function savedMembers(backup: BoltReader): readonly SourceMember[] {
  return Array.from(backup.entries('members'), (elements) =>
    elements.map((element) => readAs('members', element, () => parseMember(element.value.toString()))),
  ).flat();
}

function parseMember(json: string): SourceMember {
  const { name = '', peerURLs } = JSON.parse(json) as { name?: unknown; peerURLs?: unknown };
  return { name: String(name), peerUrls: Array.isArray(peerURLs) ? peerURLs.map(String) : [] };
}
