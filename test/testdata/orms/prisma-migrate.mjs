/**
 * `prisma-migrate.mjs URL FILE` applies one migration with the schema engine of Prisma Migrate. The CLI downloads a native
 * engine from outside the npm registry, so this program uses the WebAssembly build of the same version.
 */
import { readFileSync } from 'node:fs';
import { PrismaPg } from '@prisma/adapter-pg';
import { bindMigrationAwareSqlAdapterFactory } from '@prisma/driver-adapter-utils';
import * as bindings from '@prisma/schema-engine-wasm/schema_engine_bg';

const [connectionString, file] = process.argv.slice(2);
const code = readFileSync('node_modules/@prisma/schema-engine-wasm/schema_engine_bg.wasm');
const { instance } = await WebAssembly.instantiate(code, { './schema_engine_bg.js': bindings });
bindings.__wbg_set_wasm(instance.exports);
instance.exports.__wbindgen_start();

const adapter = bindMigrationAwareSqlAdapterFactory(new PrismaPg({ connectionString }));
const engine = await bindings.SchemaEngine.new({}, () => {}, adapter);
const migration = (path, sql) => ({
  path,
  migrationFile: { path: 'migration.sql', content: { tag: 'ok', value: sql } },
});
const migrationsList = {
  baseDir: '.',
  lockfile: { path: 'migration_lock.toml', content: null },
  shadowDbInitScript: '',
  migrationDirectories: [migration('0_baseline', ''), migration('1_change', readFileSync(file, 'utf8'))],
};
// Prisma Migrate refuses a database that has tables but no applied migration.
await engine.markMigrationApplied({ migrationName: '0_baseline', migrationsList });
await engine.applyMigrations({ migrationsList, filters: { externalTables: [], externalEnums: [] } });
process.exit(); // the engine does not close its connection
