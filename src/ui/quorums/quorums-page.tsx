import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { Problem, request } from '../api.ts';
import { count } from '../format.ts';
import { route } from '../route.ts';
import { Outcome, Section, Select, Text } from '../shared.tsx';
import { useAction } from '../use-poll.ts';
import { QuorumTable } from './quorum-table.tsx';
import type { Explanation } from './request-trace.ts';
import { Timeline } from './timeline.tsx';
import { writeBack } from './write-back.ts';

export function QuorumsPage({ n = 3 }: { readonly n?: number | undefined }): VNode {
  const { given } = route.value;
  const [bucket, setBucket] = useState(given.get('bucket') ?? 'try');
  const [key, setKey] = useState(given.get('key') ?? 'quorums');
  const majority = Math.floor(n / 2) + 1;
  const [chosen, choose] = useState<{ readonly r?: number; readonly w?: number }>({});
  const { r = majority, w = majority } = chosen;
  const chooseLevel = (name: 'r' | 'w') => (level: string) => choose({ ...chosen, [name]: Number(level) });
  const [isSloppy, setSloppy] = useState(false);
  const [explanation, setExplanation] = useState<Explanation | undefined>(undefined);
  const { isBusy, error, run } = useAction();
  const levels = Array.from({ length: n }, (_, i) => String(i + 1));
  const explain = (work: () => Promise<unknown>): void =>
    run(async () => {
      setExplanation(undefined);
      try {
        setExplanation((await work()) as Explanation);
      } catch (error) {
        if (error instanceof Problem) setExplanation(error.document.explain as Explanation | undefined);
        throw error;
      }
    });
  const read = async (): Promise<unknown> => {
    const path = `/v1/kv/${encodeURIComponent(bucket)}/${encodeURIComponent(key)}`;
    const response = await request(`${path}?r=${r}&sloppy=${isSloppy}&explain=true`, {}, [404]);
    const document = await response.json();
    return response.status === 404 ? document.explain : document;
  };
  const write = (r?: number): Promise<unknown> => writeBack({ bucket, key }, `w=${w}&sloppy=${isSloppy}`, r);
  return (
    <div class="explorer">
      <Section title="One request" note="see which nodes it asks, and when they respond">
        <p>
          Each key has {count(n, 'owner')}. A read waits for <b>r</b> of them, and a write for <b>w</b>.
        </p>
        <div class="row">
          <Text label="Bucket" value={bucket} onInput={setBucket} />
          <Text label="Key" value={key} onInput={setKey} />
          <Select label="r" value={String(r)} options={levels} onChoose={chooseLevel('r')} />
          <Select label="w" value={String(w)} options={levels} onChoose={chooseLevel('w')} />
          <label class="choice">
            <input type="checkbox" checked={isSloppy} onChange={(event) => setSloppy(event.currentTarget.checked)} />
            Use fallbacks for unreachable owners
          </label>
          <button type="button" class="main" disabled={isBusy} onClick={() => explain(read)}>
            Read with r={r}
          </button>
          <button type="button" disabled={isBusy} onClick={() => explain(() => write())}>
            Write with w={w}
          </button>
          <button type="button" disabled={isBusy} onClick={() => explain(() => write(r))}>
            Overwrite with r={r}, w={w}
          </button>
        </div>
        <p class="soft">
          “Write” and “Overwrite” read the key’s current value and store it again. If the key does not exist, they store
          the current time as its value. An overwrite sends no context: it first reads r replicas, and replaces what
          they have, even a value that another client has just written. While the key has no read quorum, both store the
          value of one replica, which may be stale.
        </p>
        <Outcome error={error} />
        {explanation !== undefined && <Timeline explanation={explanation} />}
      </Section>
      <QuorumTable r={r} w={w} choose={(r, w) => choose({ r, w })} />
    </div>
  );
}
