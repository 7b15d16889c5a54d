import type { VNode } from 'preact';
import type { BucketsView } from '../../admin/api.ts';
import type { BucketProperties } from '../../core/cluster/bucket-properties.ts';
import { readableSize } from '../../core/text/readable-size.ts';
import type { Accuracy, BucketUsage } from '../../replication/coordinator/api.ts';
import { count, percent, propertyWords } from '../format.ts';
import { useOneStop } from '../one-stop.ts';
import { hrefTo, route } from '../route.ts';
import { Bar, Missing, Section } from '../shared.tsx';
import { useSignal } from '../signal.ts';
import { usePoll } from '../use-poll.ts';
import { BucketPanel, LIST_EVERY_MS } from './bucket-panel.tsx';

const ACCURACIES: Readonly<Record<Accuracy, string>> = {
  exact: 'a majority of the owners agree',
  approximate: 'owners differ, as they do during writes, or too few have replied',
  partial: 'no owner could count some partitions, so the numbers may be too low',
};

export function BucketsPage(): VNode {
  const { given } = useSignal(route);
  const [chosen, after] = [given.get('bucket') ?? undefined, given.get('after') ?? undefined];
  const query = after === undefined ? '' : `?after=${encodeURIComponent(after)}`;
  const listPath = `/v1/buckets${query}`;
  const { data, error, refresh } = usePoll<BucketsView>(listPath, LIST_EVERY_MS);
  if (data === undefined) return <Missing error={error} />;
  const usage = data.usage?.find(({ bucket }) => bucket === chosen);
  const properties = data.buckets.find(({ bucket }) => bucket === chosen)?.properties;
  return (
    <>
      {chosen !== undefined && (
        <BucketPanel
          key={chosen}
          bucket={chosen}
          usage={usage}
          properties={properties}
          listPath={listPath}
          changed={refresh}
        />
      )}
      <Section title="Buckets" note="sizes are those of one replica">
        <BucketTable view={data} after={after} />
        <Notes view={data} />
        <Missing error={error} />
        <div class="row">
          {after !== undefined && <a href={hrefTo('buckets')}>First page</a>}
          {data.next !== undefined && <a href={hrefTo('buckets', { after: data.next })}>Next page</a>}
        </div>
      </Section>
    </>
  );
}

function BucketTable({ view, after }: { readonly view: BucketsView; readonly after: string | undefined }): VNode {
  const stops = useOneStop<HTMLTableSectionElement>(2);
  const properties = new Map(view.buckets.map((one) => [one.bucket, one.properties]));
  const counts = new Map(view.usage?.map((one) => [one.bucket, one]));
  // Every page has all later buckets with properties, but the counts only of its own.
  const all = new Set([...properties.keys(), ...view.others, ...(view.deleting ?? [])]);
  const names = [...all].filter((name) => view.next === undefined || name <= view.next);
  if (names.length === 0) return <p class="soft">No buckets. One exists as soon as it has a key or a property.</p>;
  return (
    <table class="reflow bucket-table">
      <thead>
        <tr>
          <th>Bucket</th>
          <th class="figure">Keys</th>
          <th class="figure">Size</th>
          <th>Accuracy</th>
          <th>Quota</th>
          <th>Properties</th>
          <td />
        </tr>
      </thead>
      <tbody ref={stops}>
        {names.sort().map((name) => (
          <Row
            key={name}
            bucket={name}
            usage={counts.get(name)}
            properties={properties.get(name)}
            isDeleting={view.deleting?.includes(name) === true}
            after={after}
          />
        ))}
      </tbody>
    </table>
  );
}

interface RowProps {
  readonly bucket: string;
  readonly usage: BucketUsage | undefined;
  readonly properties: BucketProperties | undefined;
  readonly isDeleting: boolean;
  readonly after: string | undefined;
}

function Row({ bucket, usage, properties = {}, isDeleting, after }: RowProps): VNode {
  const { quotaBytes } = properties;
  const words = propertyWords(properties);
  const share = usage === undefined || quotaBytes === undefined ? undefined : usage.bytes / quotaBytes;
  return (
    <tr>
      <th scope="row" class="all">
        <a href={hrefTo('keys', { bucket })}>{bucket}</a>
        {isDeleting && <small class="trouble"> being deleted</small>}
      </th>
      <td data-label="Keys" class="figure">
        {usage?.keys.toLocaleString('en')}
      </td>
      <td data-label="Size" class="figure">
        {usage && readableSize(usage.bytes)}
      </td>
      <td data-label="Accuracy" class={usage?.accuracy === 'partial' ? 'trouble' : ''}>
        {usage?.accuracy}
      </td>
      <td data-label="Quota" class="broad">
        {quotaBytes !== undefined && (
          <Bar share={share ?? 0}>
            {share !== undefined && `${percent(Math.round(share * 1000) / 1000)} of `}
            {readableSize(quotaBytes)}
          </Bar>
        )}
      </td>
      <td data-label="Properties">{words === '' ? null : words}</td>
      <td class="all">
        <a href={hrefTo('buckets', { after, bucket })} aria-label={`Manage ${bucket}`}>
          Manage
        </a>
      </td>
    </tr>
  );
}

function Notes({ view: { usage, complete, next, missingPartitions = 0 } }: { readonly view: BucketsView }): VNode {
  const used = Object.entries(ACCURACIES).filter(([accuracy]) => usage?.some((one) => one.accuracy === accuracy));
  return (
    <div class="after">
      {missingPartitions > 0 && (
        <p class="trouble">No owner could count {count(missingPartitions, 'partition')}: buckets may be missing.</p>
      )}
      {!complete && next === undefined && missingPartitions === 0 && <p class="trouble">There may be more buckets.</p>}
      {used.map(([accuracy, meaning]) => (
        <p key={accuracy} class="soft">
          <b>{accuracy}</b>: {meaning}.
        </p>
      ))}
    </div>
  );
}
