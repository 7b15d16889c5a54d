import type { VNode } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { readableSize } from '../../core/text/readable-size.ts';
import { piecesOf } from '../text-diff.ts';
import { bytesOf, type Content, fileName, hexLines, indented } from './value-text.ts';

/** More would make the UI slow, without being useful. */
const SHOWN_CHARACTERS = 200_000;
const SHOWN_BYTES = 4096;

type Form = 'image' | 'JSON' | 'text' | 'bytes';

export interface ValueViewProps {
  readonly name: string;
  readonly version: Content;
  /** Highlights the parts that these versions do not have. */
  readonly others?: readonly Content[];
}

/** The value is untrusted: it is never rendered as HTML, and images cannot run scripts. */
export function ValueView({ name, version, others = [] }: ValueViewProps): VNode {
  const { value, valueBase64, contentType } = version;
  const bytes = useMemo(() => bytesOf(version), [value, valueBase64]);
  const json = useMemo(() => (value === undefined ? undefined : indented(value)), [value]);
  const forms: Form[] = [
    ...(/^image\//.test(contentType) ? ['image' as const] : []),
    ...(json !== undefined && /^\s*[[{]/.test(json) ? ['JSON' as const] : []),
    ...(value === undefined ? [] : ['text' as const]),
    'bytes',
  ];
  const [chosen, setForm] = useState<Form | undefined>(undefined);
  const form = chosen !== undefined && forms.includes(chosen) ? chosen : forms[0];
  return (
    <div class="value">
      <div class="forms">
        {forms.map((one) => (
          <button key={one} type="button" class="quiet" aria-pressed={one === form} onClick={() => setForm(one)}>
            {one}
          </button>
        ))}
        <small>{readableSize(bytes.length)}</small>
        <Download name={name} version={version} />
      </div>
      {form === 'image' && <Picture bytes={bytes} contentType={contentType} />}
      {form === 'JSON' && <Long text={json ?? ''} others={textsOf(others, (text) => indented(text) ?? text)} />}
      {form === 'text' && <Long text={value ?? ''} others={textsOf(others, (text) => text)} />}
      {form === 'bytes' && (
        <>
          <pre class="hex">{hexLines(bytes.subarray(0, SHOWN_BYTES))}</pre>
          {bytes.length > SHOWN_BYTES && <p class="soft">The first {readableSize(SHOWN_BYTES)} are shown.</p>}
        </>
      )}
    </div>
  );
}

function textsOf(versions: readonly Content[], shown: (text: string) => string): readonly string[] {
  return versions.flatMap(({ value }) => (value === undefined ? [] : shown(value)));
}

interface LongProps {
  readonly text: string;
  readonly others: readonly string[];
}

function Long({ text, others }: LongProps): VNode {
  const pieces = useMemo(() => piecesOf(text.slice(0, SHOWN_CHARACTERS), others), [text, ...others]);
  return (
    <>
      <pre>{pieces.map(({ text, isOwn }, i) => (isOwn ? <mark key={i}>{text}</mark> : text))}</pre>
      {text.length > SHOWN_CHARACTERS && <p class="soft">Only the beginning of the value is shown.</p>}
    </>
  );
}

interface PictureProps {
  readonly bytes: Uint8Array<ArrayBuffer>;
  readonly contentType: string;
}

function Picture({ bytes, contentType }: PictureProps): VNode {
  const [url, setUrl] = useState('');
  useEffect(() => {
    const made = URL.createObjectURL(new Blob([bytes], { type: contentType }));
    setUrl(made);
    return () => URL.revokeObjectURL(made);
  }, [bytes, contentType]);
  return <img src={url} alt={`The value, ${contentType}`} />;
}

export function Download({ name, version }: Omit<ValueViewProps, 'others'>): VNode {
  const save = (): void => {
    // Browsers never render this type, so a stored HTML page cannot run scripts with the rights of the UI.
    const url = URL.createObjectURL(new Blob([bytesOf(version)], { type: 'application/octet-stream' }));
    const link = document.createElement('a');
    link.href = url;
    link.download = fileName(name, version.contentType);
    link.click();
    setTimeout(() => URL.revokeObjectURL(url), 60_000);
  };
  return (
    <button type="button" class="quiet" onClick={save}>
      Download
    </button>
  );
}
