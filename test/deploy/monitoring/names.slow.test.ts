/** Dashboards and alerts must use only metrics that a member exports. */
import { mkdtempSync, rmSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { createConfig } from '../../../server/config/config.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { startServer } from '../../../server/server.ts';
import { until } from '../../harness/cluster.ts';
import { expressionsIn, metricsIn } from './alerts.ts';
import { metricOf, type Scrape, scrape } from './scrape.ts';
import { ANY_PORTS } from '../../harness/ports.ts';

const monitoring = resolve(import.meta.dirname, '../../../deploy/monitoring');
const folder = mkdtempSync(join(tmpdir(), 'quorate-metrics-'));
let server: RunningServer;
let page: Scrape;

beforeAll(async () => {
  const config = createConfig({
    'data-dir': folder,
    ...ANY_PORTS,
    'listen-metrics-urls': 'http://127.0.0.1:0',
    'quota-backend-bytes': 1_000_000_000,
  });
  server = await startServer(config);
  const { host } = new URL(server.metricsUrls[0] ?? '');
  // The apply metric appears once the member has applied its first entry, which publishes its own attributes.
  page = await until('something that was applied', 60_000, async () => {
    const found = await scrape(host);
    const isThere = [...found.series.keys()].some((series) => series.startsWith('etcd_server_apply_duration_seconds'));
    return isThere ? found : undefined;
  });
});
afterAll(async () => {
  await server.stop();
  rmSync(folder, { recursive: true });
});

function unknownIn(expressions: readonly string[]): readonly string[] {
  return expressions.flatMap(metricsIn).filter((name) => !page.types.has(metricOf(name, page)));
}

/**
 * Metrics that third-party etcd dashboards and collectors use. As in etcd, some names that end in `_total` are gauges.
 */
const COLLECTED = {
  counter: `etcd_server_heartbeat_send_failures_total etcd_server_slow_apply_total etcd_server_slow_read_indexes_total
    etcd_server_read_indexes_failed_total etcd_server_learner_promote_successes etcd_server_learner_promote_failures
    etcd_server_health_success etcd_server_health_failures etcd_server_healthchecks_total
    etcd_server_client_requests_total etcd_network_disconnected_peers_total etcd_network_peer_received_failures_total
    etcd_network_server_stream_failures_total etcd_mvcc_range_total etcd_mvcc_put_total etcd_mvcc_delete_total
    etcd_mvcc_txn_total etcd_debugging_mvcc_events_total etcd_debugging_lease_granted_total
    etcd_debugging_lease_revoked_total etcd_debugging_lease_renewed_total etcd_debugging_server_lease_expired_total`,
  gauge: `etcd_server_is_leader etcd_server_is_learner etcd_server_id etcd_server_version etcd_cluster_version
    etcd_server_snapshot_apply_in_progress_total os_fd_used os_fd_limit etcd_server_healthcheck
    etcd_network_active_peers etcd_network_known_peers etcd_disk_wal_write_bytes_total etcd_disk_defrag_inflight
    etcd_mvcc_db_open_read_transactions etcd_debugging_mvcc_keys_total etcd_debugging_mvcc_watch_stream_total
    etcd_debugging_mvcc_watcher_total etcd_debugging_mvcc_slow_watcher_total etcd_debugging_mvcc_pending_events_total
    etcd_debugging_mvcc_current_revision etcd_debugging_mvcc_compact_revision
    etcd_debugging_mvcc_db_total_size_in_bytes etcd_debugging_server_alarms etcd_debugging_auth_revision`,
  histogram: `etcd_server_request_duration_seconds etcd_server_apply_duration_seconds
    etcd_disk_backend_snapshot_duration_seconds etcd_disk_wal_write_duration_seconds
    etcd_server_range_duration_seconds etcd_mvcc_hash_duration_seconds etcd_mvcc_hash_rev_duration_seconds`,
};

interface Dashboard {
  readonly panels: readonly { readonly title: string; readonly targets?: readonly { readonly expr: string }[] }[];
}

describe('monitoring', () => {
  it('a member exports every metric that the published etcd alerts use', async () => {
    const expressions = await expressionsIn(resolve(import.meta.dirname, '../../testdata/monitoring/etcd-alerts.yaml'));
    expect(expressions.flatMap(metricsIn).length).toBeGreaterThan(15);
    expect(unknownIn(expressions)).toEqual([]);
  });

  it('a member exports the metrics that etcd collectors read, with the same types', () => {
    const wanted = Object.entries(COLLECTED).flatMap(([type, names]) => names.split(/\s+/).map((name) => [name, type]));
    expect(wanted.map(([name = '']) => [name, page.types.get(name)])).toEqual(wanted);
  });

  it('a member exports every metric that the Quorate alerts use', async () => {
    const expressions = await expressionsIn(join(monitoring, 'quorate-alerts.yaml'));
    expect(expressions.flatMap(metricsIn).length).toBeGreaterThan(5);
    expect(unknownIn(expressions)).toEqual([]);
  });

  it('every Quorate alert has a summary and a description', async () => {
    const { groups } = parse(await readFile(join(monitoring, 'quorate-alerts.yaml'), 'utf8'));
    const texts = groups[0].rules.map(({ annotations }: { annotations: object }) => Object.keys(annotations));
    expect(new Set(texts.map(String))).toEqual(new Set(['summary,description']));
  });

  it('a member exports every metric that the Quorate dashboard uses', async () => {
    const { panels }: Dashboard = JSON.parse(await readFile(join(monitoring, 'locks-and-sessions.json'), 'utf8'));
    const expressions = panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr));
    expect(expressions.flatMap(metricsIn).length).toBeGreaterThan(15);
    expect(unknownIn(expressions)).toEqual([]);
  });
});

async function post(path: string, request: object): Promise<string> {
  return (await fetch(`${server.clientUrls[0]}/v3/${path}`, { method: 'POST', body: JSON.stringify(request) })).text();
}

async function valueOf(series: string): Promise<number | undefined> {
  return (await scrape(new URL(server.clientUrls[0] ?? '').host)).series.get(series);
}

it("/metrics reports request and snapshot durations under etcd's metric names", async () => {
  const host = new URL(server.clientUrls[0] ?? '').host;
  await post('kv/put', { key: 'aw==', value: 'dg==' });
  await post('kv/compaction', { revision: 99 });
  expect(await post('maintenance/snapshot', {})).toContain('blob');
  const { series } = await scrape(host);
  const timed = [...series].filter(([name]) => name.startsWith('etcd_server_request_duration_seconds_count'));
  expect(Object.fromEntries(timed)).toEqual({
    'etcd_server_request_duration_seconds_count{type="Put",success="true"}': 1,
    'etcd_server_request_duration_seconds_count{type="Compaction",success="false"}': 1,
  });
  expect(series.has('etcd_server_request_duration_seconds_bucket{type="Put",success="true",le="8.192"}')).toBe(true);
  expect(series.get('etcd_disk_backend_snapshot_duration_seconds_count')).toBe(1);
  expect(series.has('etcd_disk_backend_snapshot_duration_seconds_bucket{le="655.36"}')).toBe(true);
  expect(series.get('etcd_mvcc_db_open_read_transactions')).toBe(0);
});

it('etcd_mvcc_db_total_size_in_bytes reports the size that counts against the quota', async () => {
  const host = new URL(server.clientUrls[0] ?? '').host;
  // The value compresses well and file sizes are only sampled periodically, so the file size would fail these bounds.
  await fetch(`http://${host}/kv/large`, { method: 'PUT', body: 'a'.repeat(1_000_000) });
  const { series } = await scrape(host);
  expect(series.get('etcd_mvcc_db_total_size_in_bytes')).toBeGreaterThan(1_000_000);
  expect(series.get('etcd_mvcc_db_total_size_in_bytes')).toBeLessThan(1_010_000);
});

it('etcd_debugging_mvcc_keys_total excludes deleted keys before they are compacted', async () => {
  const before = (await valueOf('etcd_debugging_mvcc_keys_total')) ?? 0;
  for (const value of ['MQ==', 'Mg==']) await post('kv/put', { key: 'bmV3', value });
  expect(await valueOf('etcd_debugging_mvcc_keys_total')).toBe(before + 1);
  await post('kv/deleterange', { key: 'bmV3' });
  expect(await valueOf('etcd_debugging_mvcc_keys_total')).toBe(before);
});

it('/metrics reports the durations of Range and HashKV', async () => {
  await post('kv/range', { key: 'aw==' });
  await post('maintenance/hashkv', {});
  expect(await valueOf('etcd_server_range_duration_seconds_count{success="true"}')).toBe(1);
  expect(await valueOf('etcd_mvcc_hash_rev_duration_seconds_count')).toBe(1);
});

it('a CORRUPT alarm is exported, and fails /readyz unless the probe excludes it', async () => {
  const statusOf = async (path: string): Promise<number> => (await fetch(`${server.metricsUrls[0]}${path}`)).status;
  const series = 'etcd_debugging_server_alarms{server_id="1a",alarm_type="CORRUPT"}';
  await expect.poll(() => statusOf('/readyz')).toBe(200);
  await post('maintenance/alarm', { action: 'ACTIVATE', memberID: 26, alarm: 'CORRUPT' });
  expect(await valueOf(series)).toBe(1);
  expect([await statusOf('/readyz'), await statusOf('/readyz?exclude=data_corruption')]).toEqual([503, 200]);
  await post('maintenance/alarm', { action: 'DEACTIVATE', memberID: 26, alarm: 'CORRUPT' });
  expect([await valueOf(series), await statusOf('/readyz')]).toEqual([undefined, 200]);
});

it('the client port and the metrics port serve the same metrics to concurrent scrapes', async () => {
  const hosts = [...server.metricsUrls, ...server.clientUrls].map((url) => new URL(url).host);
  const pages = await Promise.all([...hosts, ...hosts].map(scrape));
  expect(pages).toHaveLength(4);
  for (const { types } of pages) expect([...types]).toEqual([...page.types]);
});

it('/metrics is small and has no label for a key, lock or user name', async () => {
  const text = [...page.series].map(([series, value]) => `${series} ${value}\n`).join('');
  expect(text.length).toBeLessThan(200_000);
  const labels = new Set([...text.matchAll(/[{,](\w+)="/g)].map(([, label = '']) => label));
  for (const label of ['name', 'le', 'To', 'From', 'Local', 'Remote', 'Reason', 'Type', 'API']) labels.delete(label);
  expect([...labels].sort()).toEqual([
    'by',
    'cause',
    'client_api_version',
    'cluster_version',
    'grpc_code',
    'grpc_method',
    'grpc_service',
    'grpc_type',
    'kind',
    'node',
    'op',
    'outcome',
    'problem',
    'reason',
    'server_id',
    'server_version',
    'state',
    'status',
    'store',
    'success',
    'type',
    'version',
  ]);
});
