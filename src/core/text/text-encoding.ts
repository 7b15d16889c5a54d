/**
 * Detects UTF-8, or UTF-16 as Notepad and PowerShell write it, by the first two bytes. Without a byte-order mark, a
 * zero byte means UTF-16, provided that the first character is ASCII, as in JSON and YAML.
 */
export function encodingOf([first, second]: Uint8Array): 'utf-8' | 'utf-16le' | 'utf-16be' {
  if ((first === 0xff && second === 0xfe) || second === 0) return 'utf-16le';
  if ((first === 0xfe && second === 0xff) || first === 0) return 'utf-16be';
  return 'utf-8';
}
