/**
 * The file `revision-times`, from which a restarted member knows the age of its history. Its first line is the cluster ID,
 * the second is the Unix time of the save in milliseconds, and each further line has a time and the revision at that time.
 * Only the differences between the times are used. A stored file may lack the second line.
 * If it is lost or damaged, the member keeps its history for one more retention period.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '../../lib/clock.ts';
import type { Logger } from '../../lib/logger.ts';
import { OwnFile } from './own-file.ts';

const FILE_NAME = 'revision-times';
const SAVED_LINE = /^saved (\d{1,15})\n/m;
const LINE = /^(-?\d{1,15}) (\d{1,16})\n/gm;

interface RevisionTime {
  readonly ageMs: number;
  readonly revision: number;
}

export class RevisionTimesFile {
  #saving = Promise.resolve();
  #isSaving = false;
  #hasFailed = false;
  readonly loaded: readonly RevisionTime[];
  private readonly file: OwnFile;
  private readonly heading: string;
  private readonly logger: Logger;
  private readonly clock: Pick<Clock, 'wallTime'>;

  private constructor(
    loaded: readonly RevisionTime[],
    file: OwnFile,
    heading: string,
    logger: Logger,
    clock: Pick<Clock, 'wallTime'>,
  ) {
    this.loaded = loaded;
    this.file = file;
    this.heading = heading;
    this.logger = logger;
    this.clock = clock;
  }

  static async open(
    dataDir: string,
    clusterId: bigint,
    logger: Logger,
    clock: Pick<Clock, 'wallTime'>,
  ): Promise<RevisionTimesFile> {
    const path = join(dataDir, FILE_NAME);
    const heading = `cluster ${clusterId.toString(16)}\n`;
    const text = await readFile(path, 'utf8').catch(() => '');
    const lines = [...text.matchAll(LINE)];
    const savedAt = Number((SAVED_LINE.exec(text) ?? lines.at(-1))?.[1]);
    const samples = lines.map(([, ms, revision]) => ({ ageMs: savedAt - Number(ms), revision: Number(revision) }));
    const isValid = text.startsWith(heading) && samples.every((sample, at) => follows(sample, samples[at - 1]));
    return new RevisionTimesFile(isValid ? samples : [], new OwnFile(path), heading, logger, clock);
  }

  /** Starts to replace the file, unless the previous write is still in progress. */
  save(samples: readonly RevisionTime[]): void {
    if (this.#isSaving) return;
    this.#isSaving = true;
    const savedAt = Math.ceil(this.clock.wallTime());
    const lines = samples.map(({ ageMs, revision }) => `${savedAt - Math.floor(ageMs)} ${revision}\n`);
    this.#saving = this.#write(`${this.heading}saved ${savedAt}\n${lines.join('')}`);
  }

  /** Resolves when no write is in progress. */
  saved(): Promise<void> {
    return this.#saving;
  }

  async #write(text: string): Promise<void> {
    try {
      await this.file.replace(text, { sync: true });
      this.#hasFailed = false;
    } catch (error) {
      if (!this.#hasFailed) this.logger.warn('cannot save the times of the revisions', { error });
      this.#hasFailed = true;
    }
    this.#isSaving = false;
  }
}

function follows(sample: RevisionTime, before: RevisionTime | undefined): boolean {
  return sample.ageMs >= 0 && sample.ageMs <= (before?.ageMs ?? Infinity) && sample.revision > (before?.revision ?? 0);
}
