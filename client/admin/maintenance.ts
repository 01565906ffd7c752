import { formatId } from '../../common/format.ts';
import type { CallOptions } from '../calls/caller.ts';
import { checkInteger, invalid } from '../core/numbers.ts';
import { CALL_OPTIONS, checkOptions } from '../core/option-names.ts';
import type { Stream } from '../transport/transport.ts';
import { type BackupOptions, type BackupSourceDeps, chooseBackupSource } from './backup-source.ts';
import { ADMIN_CALL_OPTIONS, type AdminCallOptions, type AdminRpc } from './rpc.ts';
import { maintenanceService } from './services.ts';
import { parseId, plain, type ResponseHeader } from './values.ts';

/** The fields of etcd's `StatusResponse`, and the `host:port` of the member that sent it. Sizes are in bytes. */
export interface MemberStatus {
  readonly endpoint: string;
  readonly header: ResponseHeader;
  /** The etcd version that the member runs or is compatible with. */
  readonly version: string;
  readonly storageVersion: string;
  readonly dbSize: number;
  readonly dbSizeInUse: number;
  readonly dbSizeQuota: number;
  /** The leader's member ID, or undefined if this member knows no leader. */
  readonly leader: string | undefined;
  readonly raftIndex: number;
  readonly raftTerm: number;
  readonly raftAppliedIndex: number;
  readonly isLearner: boolean;
  readonly errors: readonly string[];
  readonly warnings: readonly string[];
  readonly downgradeInfo?: { readonly enabled: boolean; readonly targetVersion: string } | undefined;
}

/** A hash of the key history from `compactRevision` up to the requested revision. */
export interface HistoryHash {
  readonly header: ResponseHeader;
  readonly hash: number;
  readonly compactRevision: number;
}

/** An active alarm, with the ID of the member that raised it. A type that this client does not know is a number. */
export interface Alarm {
  readonly member: string;
  readonly type: 'noSpace' | 'corrupt' | number;
}

/** The bytes of a backup in etcd's snapshot format. Iterating starts the download. */
export interface Backup extends AsyncIterable<Uint8Array> {
  /** The revision of the backup. It is 0 before the first chunk, and with etcd releases that do not report it. */
  readonly revision: number;
  /** With `allowStale`, the reason why the backup may lack acknowledged writes. It is set before the first chunk. */
  readonly warning?: string | undefined;
}

/** Indexed by etcd's `AlarmType`. */
const ALARM_TYPES = [undefined, 'noSpace', 'corrupt'] as const;
const ALARM_ACTIONS = { get: 0, deactivate: 2 } as const;

/** Status, storage maintenance and backups of individual members. Only `backup` needs a leader. */
export class Maintenance {
  readonly #rpc: AdminRpc;
  readonly #deps: BackupSourceDeps;

  /** @internal Use `admin.maintenance`. */
  constructor(rpc: AdminRpc, deps: BackupSourceDeps) {
    this.#rpc = rpc;
    this.#deps = deps;
  }

  /** Returns the status of the member at `options.endpoint`, or of any member. */
  async status(options?: AdminCallOptions): Promise<MemberStatus> {
    const { response, endpoint } = await this.#rpc.read(await maintenanceService(), 'status', {}, options);
    return { ...plain(response), endpoint };
  }

  /** Makes the member at `endpoint` release unused disk space. Quorate works in the background; etcd blocks until done. */
  async defragment(endpoint: string, options: CallOptions = {}): Promise<void> {
    checkOptions('admin.maintenance.defragment', options, CALL_OPTIONS);
    await this.#rpc.write(await maintenanceService(), 'defragment', {}, at(endpoint, options));
  }

  /** Hashes a member's key history up to `revision` (default: its latest). Throws COMPACTED or FUTURE_REVISION. */
  async hash(endpoint: string, options: CallOptions & { readonly revision?: number } = {}): Promise<HistoryHash> {
    checkOptions('admin.maintenance.hash', options, { ...CALL_OPTIONS, revision: true });
    const { revision = 0 } = options;
    checkInteger('revision', revision, 0);
    const request = { revision: BigInt(revision) };
    return plain((await this.#rpc.read(await maintenanceService(), 'hashKV', request, at(endpoint, options))).response);
  }

  /**
   * Streams a backup from a member that has every acknowledged write. `timeout` limits finding that member, and `signal`
   * cancels the transfer. An interrupted transfer throws and is not resumed. A backup contains every key and the
   * password hashes.
   *
   * @throws NO_LEADER before the first chunk if no quorum confirms a member's state, unless `allowStale` is set.
   * @example
   * await pipeline(admin.maintenance.backup(), createWriteStream('backup.db.part', { mode: 0o600 }));
   * await rename('backup.db.part', 'backup.db');
   */
  backup(options: BackupOptions = {}): Backup {
    options ??= {};
    checkOptions('admin.maintenance.backup', options, { ...ADMIN_CALL_OPTIONS, allowStale: true });
    const rpc = this.#rpc;
    const deps = this.#deps;
    const backup = {
      revision: 0,
      warning: undefined as string | undefined,
      async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
        const service = await maintenanceService();
        const { endpoint, warning } = await chooseBackupSource(rpc, deps, options);
        backup.warning = warning;
        const start = (stream: Stream): void => {
          // A SnapshotRequest has no fields.
          stream.send(new Uint8Array());
          stream.finish?.();
        };
        for await (const { header, blob } of rpc.stream(service, 'snapshot', start, at(endpoint, options))) {
          if (header !== undefined) backup.revision = Number(header.revision);
          yield blob;
        }
      },
    };
    return backup;
  }
}

/** Alarms that members raise when they run out of space or detect corruption. */
export class Alarms {
  readonly #rpc: AdminRpc;

  /** @internal Use `admin.alarms`. */
  constructor(rpc: AdminRpc) {
    this.#rpc = rpc;
  }

  /** Returns the active alarms of all members. */
  async list(options?: AdminCallOptions): Promise<readonly Alarm[]> {
    const request = { action: ALARM_ACTIONS.get };
    const { response } = await this.#rpc.read(await maintenanceService(), 'alarm', request, options);
    return response.alarms.map(({ memberID, alarm }) => ({
      member: formatId(memberID),
      type: ALARM_TYPES[alarm as number] ?? alarm,
    }));
  }

  /** Clears an alarm that `list` returned. Returns false if the alarm was not active. */
  async disarm(alarm: Alarm, options?: AdminCallOptions): Promise<boolean> {
    const type = ALARM_TYPES.findIndex((known) => known === alarm?.type);
    if (type !== 1 && type !== 2) throw invalid("alarm.type must be 'noSpace' or 'corrupt'", alarm?.type);
    const memberID = parseId('alarm.member', alarm.member);
    const request = { action: ALARM_ACTIONS.deactivate, memberID, alarm: type } as const;
    return (await this.#rpc.write(await maintenanceService(), 'alarm', request, options)).response.alarms.length > 0;
  }
}

function at(endpoint: string, { signal, timeout }: CallOptions): AdminCallOptions & { readonly endpoint: string } {
  if (endpoint === undefined) throw invalid('endpoint must be one host:port or URL', endpoint);
  return { signal, timeout, endpoint };
}
