// Numbers and times as people read and write them. Sizes follow management/api/src/size.rs.

const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
const UNIT_SECONDS = { d: 86400, h: 3600, m: 60, s: 1 };
let clockOffset = 0;

/** Ages are counted by the cluster's clock, since this machine's may be wrong. */
export function setClock(clusterMs) {
  clockOffset = clusterMs - Date.now();
}

export const now = () => Date.now() + clockOffset;

export function bytes(count) {
  const power = Math.min(Math.floor(Math.log2(Math.max(count, 1)) / 10), UNITS.length - 1);
  const value = count / 1024 ** power;
  return `${Number.isInteger(value) || power === 0 ? Math.round(value) : value.toFixed(1)} ${UNITS[power]}`;
}

/** The bytes of `10GiB`, `1.5T` or `4096`. Throws an error that says what would be right. */
export function parseSize(text) {
  const [, number, unit] = /^(\d+(?:\.\d+)?)\s*([a-z]*)$/i.exec(text.trim()) ?? [];
  if (!number) throw new Error(`'${text}' is not a size: use a number with a unit, e.g. 10GiB`);
  if (/^[kmgt]b$/i.test(unit)) throw new Error(`the unit of '${text}' is ambiguous: use KiB, MiB, GiB or TiB (powers of 1024)`);
  if (!/^(b?|[kmgt](i|ib)?)$/i.test(unit)) throw new Error(`'${text}' has an unknown unit: use KiB, MiB, GiB, TiB or none (bytes)`);
  const count = number * 1024 ** 'bkmgt'.indexOf((unit[0] ?? 'b').toLowerCase());
  if (count > Number.MAX_SAFE_INTEGER) throw new Error(`'${text}' is too large: a volume has at most 256 TiB`);
  if (!Number.isInteger(count)) throw new Error(`'${text}' is not a whole number of bytes: use a smaller unit, e.g. 1100MiB`);
  return count;
}

export function latency(us) {
  if (us < 1000) return `${Math.round(us)} µs`;
  return us < 1e6 ? `${(us / 1000).toFixed(us < 1e5 ? 1 : 0)} ms` : `${(us / 1e6).toFixed(1)} s`;
}

export function span(seconds) {
  if (seconds < 90) return `${Math.max(0, Math.round(seconds))} s`;
  if (seconds < 90 * 60) return `${Math.round(seconds / 60)} min`;
  return seconds < 48 * 3600 ? `${Math.round(seconds / 3600)} h` : `${Math.round(seconds / 86400)} days`;
}

/** `90s`, `15m` or `7d`: exact, in the largest unit that fits. */
export function interval(seconds) {
  const [unit, length] = Object.entries(UNIT_SECONDS).find(([, it]) => seconds % it === 0);
  return `${seconds / length}${unit}`;
}

/** The seconds of such a text; undefined for any other. */
export function parseInterval(text) {
  const [, count, unit] = /^(\d+) ?([dhms])$/.exec(text) ?? [];
  return unit ? count * UNIT_SECONDS[unit] : undefined;
}

/** `2026-11-22 10:04:05` in this machine's time zone, without the day if that is today. */
export function clock(ms) {
  const local = (at) => new Date(at - new Date(at).getTimezoneOffset() * 60000).toISOString().slice(0, 19).split('T');
  const [day, time] = local(ms);
  return day === local(now())[0] ? time : `${day} ${time}`;
}

export const age = (ms) => span((now() - ms) / 1000);

export const since = (ms) => `since ${clock(ms)} (${age(ms)})`;

export const plural = (noun) => `${noun.replace(/y$/, 'ie')}s`;

export const counted = (count, noun) => `${count.toLocaleString('en')} ${count === 1 ? noun : plural(noun)}`;

/** `a, b, c and 4 more`. */
export const listed = (names) => names.slice(0, 3).join(', ') + (names.length > 3 ? ` and ${names.length - 3} more` : '');

/** Labels as `KEY=VALUE`. */
export const pairs = (labels = {}) => Object.entries(labels).map((pair) => pair.join('='));

/** `NotInSync` as `not in sync`. */
export const spaced = (word) => word.replace(/\B[A-Z]/g, ' $&').toLowerCase();

/** A `domain-ctl` command that a shell takes as it stands. Flags that are false or empty are left out; a list repeats its flag. */
export function command(words, flags = {}) {
  const quoted = (word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);
  const flag = ([name, value]) => (value === true ? `--${name}` : `--${name}${value.startsWith('-') ? '=' : ' '}${quoted(value)}`);
  const given = Object.entries(flags).flatMap(([name, values]) => [values].flat().filter(Boolean).map((value) => [name, value]));
  return ['domain-ctl', ...words.map(quoted), ...given.map(flag)].join(' ');
}
