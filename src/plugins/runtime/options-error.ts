/**
 * A setup throws this error for a mistake in its options. Another start would fail in the same way,
 * so the node does not restart the plugin, and `cairn plugin list` shows the message.
 *
 * @example
 * if (typeof plugin.options.currency !== 'string') throw new OptionsError('options.currency: expected a text');
 */
export class OptionsError extends TypeError {}
