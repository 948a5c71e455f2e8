"use strict";
// The page of the console. It has four views, which the part of the address after # selects:
//
//	#/                        all topics
//	#/topic/NAME              a topic: four answers, the axis of time, compactions, groups
//	#/topic/NAME/rows?...     its rows as a grid, or with a key the history of one row
//	#/topic/NAME/messages?... its messages
//
// Text from data only gets into the page as text nodes, never as HTML. In a report, the element "data" has
// all answers that the server would give.

const frozen = document.getElementById("data") ? JSON.parse(document.getElementById("data").textContent) : null;
const main = document.getElementById("main");

// ---- Elements ----

// h makes an element. Attributes that are functions become listeners, and false or null ones are left out.
function h(tag, attributes, ...children) {
	return fill(document.createElement(tag), attributes, children);
}

// s makes an element of SVG.
function s(tag, attributes, ...children) {
	return fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
}

function fill(element, attributes, children) {
	for (const [name, value] of Object.entries(attributes || {})) {
		if (typeof value === "function") element.addEventListener(name, value);
		else if (value === true) element.setAttribute(name, "");
		else if (value !== false && value != null) element.setAttribute(name, value);
	}
	element.append(...children.flat(9).filter(child => child != null && child !== false));
	return element;
}

const say = text => { document.getElementById("status").textContent = text; };

// plain shows characters that are invisible, or that change the direction of text, by their numbers.
const plain = text => String(text).replace(/[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u00ad\u061c\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff]/g,
	c => "\\u" + c.charCodeAt(0).toString(16).padStart(4, "0"));

// ---- Numbers and times ----

const count = n => n.toLocaleString("en");

function short(n) {
	if (n < 100000) return count(Math.round(n));
	for (const [size, unit] of [[1e12, "T"], [1e9, "B"], [1e6, "M"], [1e3, "k"]]) {
		if (n >= size) return (n / size).toFixed(n / size < 10 ? 2 : n / size < 100 ? 1 : 0) + " " + unit;
	}
}

function bytes(n) {
	let unit = 0;
	for (; n >= 1024 && unit < 5; unit++) n /= 1024;
	return (unit && n < 10 ? n.toFixed(1) : Math.round(n)) + " " + ["B", "KiB", "MiB", "GiB", "TiB", "PiB"][unit];
}

const messages = n => short(n) + (n === 1 ? " message" : " messages");

const percent = share => share > 0.99 && share < 1 ? "> 99 %" : share > 0 && share < 0.01 ? "< 1 %" : Math.round(share * 100) + " %";

const dollars = n => n === 0 ? "$0" : n < 0.01 ? "< $0.01" : "$" + n.toLocaleString("en", {minimumFractionDigits: n < 1000 ? 2 : 0, maximumFractionDigits: n < 1000 ? 2 : 0});

const plural = (n, one, many) => `${count(n)} ${n === 1 ? one : many || one + "s"}`;

const now = () => frozen ? frozen.list.now : Date.now();

function ago(ms) {
	if (!ms) return "never";
	const seconds = (now() - ms) / 1000;
	const abs = Math.abs(seconds);
	for (const [size, unit] of [[31557600, "year"], [2629800, "month"], [86400, "day"], [3600, "hour"], [60, "minute"], [1, "second"]]) {
		const n = Math.floor(abs / size);
		if (n >= 1) return plural(n, unit) + (seconds < 0 ? " from now" : " ago");
	}
	return "now";
}

// utc is a time as the commands print it.
function utc(ms, digits = 19) {
	const date = new Date(ms);
	return isNaN(date) ? String(ms) : date.toISOString().slice(0, digits - 24 || undefined).replace("T", " ");
}

// shortAgo is ago for a narrow column.
const shortAgo = ms => ago(ms).replace(/ (second|minute|hour|month)s?/, (_, unit) => " " + {second: "s", minute: "min", hour: "h", month: "mo"}[unit]);

const time = (ms, text = ago) => h("time", {title: ms ? utc(ms) + " UTC" : null}, text(ms));
const shortTime = ms => time(ms, shortAgo);

// ---- Data ----

let leaving = new AbortController(); // of the view that is shown

// get asks the server, or a report.
async function get(path, parameters) {
	if (frozen) {
		const answer = (frozen[path] || {})[parameters.topic];
		if (!answer) throw frozen.lines.find(line => line.topic === parameters.topic) || {error: "This topic is not in the report."};
		return answer;
	}
	const response = await fetch(path + "?" + new URLSearchParams(parameters), {signal: leaving.signal});
	if (response.headers.get("Content-Type") !== "application/json") throw {error: await response.text()};
	const answer = await response.json();
	if (!response.ok) throw answer;
	return answer;
}

// lines yields the JSON lines of an answer as they arrive.
async function* lines(path) {
	const response = await fetch(path, {signal: leaving.signal});
	if (response.headers.get("Content-Type") !== "application/x-ndjson") {
		const text = await response.text();
		throw text.startsWith("{") ? JSON.parse(text) : {error: text};
	}
	const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
	for (let rest = ""; ;) {
		const {value, done} = await reader.read();
		if (done) return;
		const parts = (rest + value).split("\n");
		rest = parts.pop();
		yield parts.map(part => JSON.parse(part));
	}
}

// problem shows an error and what to do about it, or nothing if the view was left.
function problem(error, title) {
	if (error.name === "AbortError") return null;
	const sentence = text => plain(text).replace(/^[a-z]/, c => c.toUpperCase()).replace(/[^.]$/, "$&.");
	return h("div", {class: "card note bad", role: "alert"}, h("h2", null, title), h("p", null, sentence(error.error || error.message || error)), error.hint && h("p", null, sentence(error.hint)));
}

// ---- Parts that several views have ----

// healths are the words for the health of a topic: how bad each is, and what it means.
const healths = {
	ok: {rank: 3, level: "ok", text: "ok"},
	new: {rank: 2, level: "new", text: "new"},
	waiting: {rank: 1, level: "wait", text: "waiting"},
	behind: {rank: 1, level: "wait", text: "behind"},
	text_column: {rank: 0, level: "bad", text: "text column"},
};
const healthOf = word => healths[word] || {rank: 0, level: "bad", text: word};
// worstOf returns the word for a topic in a list: its health, unless a healthy topic has a problem.
const worstOf = t => t.worst_problem || t.health;
const pill = word => h("span", {class: "pill " + healthOf(word).level}, plain(healthOf(word).text));

const topicLink = (name, rest = "") => "#/topic/" + encodeURIComponent(name) + rest;

// days draws the bytes of the last days.
function days(list, width = 84, height = 22) {
	const most = Math.max(...list);
	const step = width / list.length;
	return s("svg", {class: "days", width, height, "aria-hidden": "true"},
		list.map((n, i) => n > 0 && s("rect", {x: i * step, width: Math.max(1, step - 1), y: height - Math.max(1.5, n / most * height), height: Math.max(1.5, n / most * height)})));
}

function command(text) {
	const button = h("button", {type: "button", click: async () => {
		try {
			await navigator.clipboard.writeText(text);
			button.textContent = "Copied";
		} catch { // the address is not that of this machine
			getSelection().selectAllChildren(button.previousSibling);
			button.textContent = "Selected";
		}
	}}, "Copy");
	return h("div", {class: "command"}, h("code", null, plain(text)), button);
}

// ---- All topics ----

const list = {names: [], pending: [], notes: [], known: new Map(), at: 0, find: "", by: "health", down: false, most: 200};

// monthly is the cost of a topic's storage and requests, as far as they are known.
const monthly = t => (t.dollars || 0) + (t.request_cost?.dollars || 0);
const lastSync = t => Date.parse(t.synced_at) || 0;

const columns = [
	{id: "topic", name: "Topic", key: t => t.topic},
	{id: "health", name: "Health", key: t => healthOf(worstOf(t)).rank},
	{id: "rows", name: "Rows", right: true, key: t => t.rows ?? -1, down: true},
	{id: "messages", name: "Messages", right: true, key: t => t.messages, down: true},
	{id: "stored", name: "Size", right: true, key: t => t.stored, down: true},
	{id: "growth", name: "Growth a day", right: true, key: t => t.day_bytes, down: true},
	{id: "cost", name: "Cost a month", right: true, key: monthly, down: true},
	{id: "last", name: "Last message", right: true, key: t => t.last_message || 0, down: true},
	{id: "sync", name: "Last sync", right: true, key: lastSync, down: true},
];

function topicRow(name) {
	const t = list.known.get(name);
	const link = h("a", {class: "name", href: topicLink(name)}, plain(name));
	if (!t) return h("tr", {class: "row"}, h("td", {class: "wide"}, link), h("td", {class: "soft all", colspan: 8}, "…"));
	if (t.error) return h("tr", {class: "row"}, h("td", {class: "wide"}, link), h("td", {class: "health"}, pill(t.health)), h("td", {class: "soft all", colspan: 7}, plain(t.error)));
	const cell = (column, late, ...content) => h("td", {class: "right even" + (late ? " late" : ""), "data-name": column}, h("span", null, content));
	return h("tr", {class: "row"},
		h("td", {class: "wide"}, link),
		h("td", {class: "health"}, pill(worstOf(t))),
		cell("Rows", false, t.rows == null ? h("span", {class: "soft", title: "The topic has no table"}, "–") : h("a", {href: topicLink(name, "/rows"), title: "Show the rows"}, short(t.rows))),
		cell("Messages", false, h("a", {href: topicLink(name, "/messages"), title: "Show the messages"}, short(t.messages))),
		cell("Size", false, bytes(t.stored)),
		cell("A day", false, h("span", {class: "trend"}, t.days && days(t.days), h("span", {class: t.day_bytes ? null : "soft"}, t.day_bytes ? "+" + bytes(t.day_bytes) : t.days_seen ? "0" : "too early"))),
		cell("Cost", true, dollars(monthly(t))),
		cell("Last", false, shortTime(t.last_message)),
		cell("Sync", true, shortTime(lastSync(t))));
}

function sorted() {
	const column = columns.find(c => c.id === list.by);
	const words = list.find.toLowerCase().split(/\s+/).filter(Boolean);
	const names = list.names.filter(name => words.every(word => name.toLowerCase().includes(word)));
	const keys = new Map(names.map(name => [name, list.known.has(name) ? column.key(list.known.get(name)) : null]));
	const order = list.down ? -1 : 1;
	return names.sort((a, b) => {
		const x = keys.get(a), y = keys.get(b);
		if (x === y) return a < b ? -1 : 1;
		return x === null ? 1 : y === null ? -1 : x < y ? -order : order;
	});
}

function totals() {
	const all = [...list.known.values()];
	const sum = key => all.reduce((n, t) => n + (t[key] || 0), 0);
	const bad = all.filter(t => t.worst_problem || healthOf(t.health).level === "bad").length;
	const wait = all.filter(t => healthOf(worstOf(t)).level === "wait").length;
	const isAll = all.length >= list.names.length;
	let title = `${plural(list.names.length, "topic")}`;
	if (bad) title = `${count(bad)} of ${plural(list.names.length, "topic")} ${bad === 1 ? "needs" : "need"} attention`;
	else if (list.notes.length) title = `${plural(list.notes.length, "problem needs", "problems need")} attention`;
	else if (wait) title = `${count(wait)} of ${plural(list.names.length, "topic")} ${wait === 1 ? "waits" : "wait"} for a transaction`;
	else if (list.pending.length) title = `${plural(list.pending.length, "source has", "sources have")} no topic yet`;
	else if (list.names.length === 0) title = "No topics yet";
	else if (isAll) title = list.names.length === 1 ? "The topic is fine" : `All ${count(list.names.length)} topics are fine`;
	if (!isAll) return [h("h1", null, title), h("p", {class: "facts"}, `Reading them: ${count(all.length)} of ${count(list.names.length)}`)];
	return [
		h("h1", null, title),
		h("p", {class: "facts"}, h("b", null, short(sum("messages"))), " messages, ", h("b", null, bytes(sum("stored"))),
			all.some(t => t.days_seen) && [", growing by ", h("b", null, bytes(sum("day_bytes"))), " a day"],
			", for ", h("b", null, dollars(all.reduce((n, t) => n + monthly(t), 0))), " a month",
			all.some(t => t.request_cost?.dollars == null) ? " and the requests that are not known yet" : " and the requests of idle cycles"),
	];
}

// pendingSources shows the problems of no topic, and the sources that wait for their first records.
const pendingSources = () => [...list.notes, ...list.pending.filter(({cause}) => !cause).map(({source}) =>
	({level: "wait", title: "A source is waiting for data", text: `${source} has nothing to import yet. If it should have, check its address in the sync file.`}))].map(noteBox);

const engines = {duckdb: "DuckDB", sql: "DuckDB shell", polars: "Polars", spark: "Spark"};

// snippets shows the query for one engine at a time. group names its radio buttons.
function snippets(queries, group) {
	const code = h("div", null, command(queries.duckdb));
	const choices = Object.entries(engines).map(([engine, name]) => h("label", null,
		h("input", {type: "radio", name: group, checked: engine === "duckdb", change: () => code.replaceChildren(command(queries[engine]))}), h("span", null, name)));
	return [h("div", {class: "choice", role: "radiogroup", "aria-label": "Query engine"}, choices), code];
}

// tablePanels shows the age, the address, the columns and the queries of each table.
function tablePanels({tables = []}) {
	const field = (name, value) => value && [h("dt", null, name), h("dd", null, plain(value))];
	return tables.map((table, i) => h("section", {class: "card section published"},
		h("header", null, h("h2", null, table.format === "delta" ? "Delta table" : "Iceberg table"),
			table.updated_at && h("span", {class: "soft"}, "Updated ", time(Date.parse(table.updated_at)))),
		h("div", {class: "panes"},
			h("div", null, h("dl", {class: "fields"}, field("Address", table.address), field("Endpoint", table.endpoint), field("Note", table.note)),
				table.queries && snippets(table.queries, "engine" + i)),
			table.columns && h("div", {class: "columns", tabindex: "0"}, h("table", null,
				h("thead", null, h("tr", null, h("th", {scope: "col"}, "Column"), h("th", {scope: "col"}, "Type"))),
				h("tbody", {class: "mono"}, table.columns.map(c => h("tr", null, h("td", null, plain(c.name)), h("td", {class: "soft"}, plain(c.type))))))))));
}

// sourcesTable shows how far a topic is behind its sources.
function sourcesTable({sources}) {
	if (!sources) return null;
	const head = (name, right = true) => h("th", {scope: "col", class: right && "right"}, name);
	const left = from => from.lag_files ? `${plural(from.lag_files, "file")}, ${bytes(from.lag_bytes || 0)}` : from.lag_records === null ? "not known" : plural(from.lag_records, "record");
	const hasSlot = sources.some(from => from.retained_wal_bytes) || null;
	return h("section", {class: "card section"},
		h("header", null, h("h2", null, "Sources")),
		h("div", {class: "table"}, h("table", null, h("thead", null, h("tr", null, head("Source", false), head("State", false), head("Backlog"), head("Lag in seconds"), hasSlot && head("Retained WAL"), head("Last sync"))),
			h("tbody", null, sources.map(from => h("tr", null, h("td", null, plain(from.source)), h("td", null, pill(from.state)),
				h("td", {class: "right even"}, left(from)), h("td", {class: "right"}, count(from.lag_seconds)),
				hasSlot && h("td", {class: "right even"}, bytes(from.retained_wal_bytes || 0)), h("td", {class: "right even"}, time(Date.parse(from.checked_at)))))))));
}

async function showTopics() {
	document.title = "Topics – Ledgerfold";
	const title = h("div"), body = h("tbody"), foot = h("div"), pending = h("div", {class: "pending"});
	const find = h("input", {type: "search", id: "find", placeholder: "Find a topic   /", "aria-label": "Find a topic", value: list.find, autocomplete: "off", spellcheck: "false",
		input: () => { list.find = find.value; list.most = 200; draw(); }});
	const heads = columns.map(c => h("th", {scope: "col", class: c.right && "right"}, h("button", {type: "button", click: () => {
		list.down = list.by === c.id ? !list.down : !!c.down;
		list.by = c.id;
		draw();
	}}, c.name)));
	const draw = () => {
		const names = sorted();
		title.replaceChildren(...totals());
		pending.replaceChildren(...pendingSources());
		heads.forEach((head, i) => {
			if (columns[i].id === list.by) head.setAttribute("aria-sort", list.down ? "descending" : "ascending");
			else head.removeAttribute("aria-sort");
		});
		const focused = body.contains(document.activeElement) && document.activeElement.getAttribute("href");
		body.replaceChildren(...names.slice(0, list.most).map(topicRow));
		if (focused) [...body.querySelectorAll("a")].find(link => link.getAttribute("href") === focused)?.focus({preventScroll: true});
		foot.replaceChildren(...names.length > list.most ? [h("p", {class: "foot"}, `${count(list.most)} of ${plural(names.length, "topic")}`,
			h("button", {type: "button", click: () => { list.most += 1000; draw(); }}, "Show more"))] :
			names.length === 0 ? [h("p", {class: "empty"}, list.names.length ? "No topic has this name." : ["This store has no topics yet. Create one:", h("br"), h("code", null, "compact init SOURCE && compact sync")])] : []);
	};
	main.replaceChildren(
		h("div", {class: "head"}, title, h("div", {class: "find"}, find)), pending,
		h("div", {class: "card table"}, h("table", {class: "topics"}, h("caption", {class: "unseen"}, "All topics. What needs attention comes first."), h("thead", null, h("tr", null, heads)), body), foot));
	if (list.names.length || list.at) draw();
	else body.replaceChildren(h("tr", null, h("td", {class: "loading"}, "Reading the topics…")));
	if (Date.now() - list.at < 15000) return;
	try {
		let isFirst = true, timer = 0;
		leaving.signal.addEventListener("abort", () => clearTimeout(timer));
		for await (const part of frozen ? [[frozen.list, ...frozen.lines]] : lines("api/topics")) {
			for (const line of part) {
				if (!isFirst) {
					list.known.set(line.topic, line);
					continue;
				}
				isFirst = false;
				list.names = line.topics;
				list.pending = line.pending_sources || [];
				list.notes = line.notes || [];
				for (const name of list.known.keys()) if (!line.topics.includes(name)) list.known.delete(name);
			}
			timer = timer || setTimeout(() => { timer = 0; draw(); }, 150);
		}
		clearTimeout(timer);
		list.at = Date.now();
		draw();
		say(title.textContent);
	} catch (error) {
		const box = problem(error, "The topics cannot be listed");
		if (box) main.append(box);
	}
}

// ---- A topic ----

function topicHead(name, tab, health) {
	return [
		h("a", {class: "back", href: "#/"}, frozen && frozen.list.topics.length === 1 ? "As of " + utc(now(), 16) + " UTC" : "← All topics"),
		h("div", {class: "title"}, h("h1", null, plain(name)), health && pill(health)),
		h("nav", {class: "tabs", "aria-label": "Topic"},
			h("a", {href: topicLink(name), "aria-current": tab === "overview" && "page"}, "Overview"),
			h("a", {href: topicLink(name, "/rows"), "aria-current": tab === "rows" && "page"}, "Rows"),
			h("a", {href: topicLink(name, "/messages"), "aria-current": tab === "messages" && "page"}, "Messages")),
	];
}

const answer = (question, level, big, ...rest) => h("div", {class: level}, h("dt", null, question), h("dd", {class: "big"}, big), h("dd", null, rest));

function answers(d, wrong) {
	return h("dl", {class: "card answers"},
		answer("What is in here?", null, [short(d.state), h("small", null, d.state === 1 ? " row" : " rows")],
			d.messages === 0 ? "The topic is empty." : `in the latest state, from ${messages(d.messages)}.`,
			d.messages > 0 && d.last_message > 0 && ` The last one came ${ago(d.last_message)}.`),
		answer("How does it grow?", null, !d.days_seen ? "Too early" : d.day_bytes ? ["+" + bytes(d.day_bytes), h("small", null, " a day")] : "Not now",
			!d.days_seen ? "It takes a day after the first load to tell." : d.day_bytes ? `${messages(d.day_messages)} a day, over the last ${lastDays(d.days_seen)}.` : `No messages came in the last ${lastDays(d.days_seen)}.`),
		wrong,
		cost(d));
}

const lastDays = n => n === 1 ? "day" : n + " days";

// cost answers what a topic costs. The requests come with its health.
function cost(t) {
	const requests = t.request_cost;
	const storage = `to store ${bytes(t.stored)} on S3 Standard`;
	const text = !requests ? `${storage}, without requests.` :
		requests.dollars == null ? `${storage}, plus requests: ${count(requests.requests)} since the first load, too early for an estimate.` :
			`or more: ${dollars(t.dollars)} ${storage}, and ${dollars(requests.dollars)} for the requests of cycles with changes. Idle cycles cost extra.`;
	return answer("What does it cost?", "cost", [dollars(monthly(t)), h("small", null, " a month")], text);
}

// wrong answers whether anything is wrong. The server needs longer for it, so it comes later.
function wrong(d, health) {
	const question = "Is anything wrong?";
	if (!health) return answer(question, null, "…", "Looking at the objects in the store.");
	const worst = (health.notes || [])[0], level = worst ? worst.level : healthOf(health.health).level;
	if (level === "bad") return answer(question, "bad", "Yes", (worst ? plain(worst.title) : plain(health.health)) + ".");
	if (level === "wait") return answer(question, "wait", health.health === "waiting" ? "It waits" : "Take a look", plain(worst.title) + ".");
	return answer(question, null, health.is_unknown ? "Not known" : "No", health.is_unknown && "Missing objects were not looked for. ", d.new_messages ? `${short(d.new_messages)} new ${d.new_messages === 1 ? "message waits" : "messages wait"} for the next compaction.` : "All messages are compacted.",
		d.last_run ? ` The last compaction was ${ago(d.last_run)}.` : "");
}

const noteBox = n => h("section", {class: "card note " + n.level}, h("h2", null, plain(n.title)), n.text && h("p", null, plain(n.text)), n.command && command(n.command));

// ticks returns round times between two moments, at most n, with their labels.
function ticks(from, to, n) {
	const hour = 36e5, day = 24 * hour;
	const step = [1e3, 5e3, 15e3, 6e4, 3e5, 9e5, hour, 3 * hour, 6 * hour, 12 * hour, day, 2 * day, 7 * day, 14 * day].find(size => (to - from) / size <= n);
	const months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
	const marks = [];
	if (step) {
		for (let at = Math.ceil(from / step) * step; at <= to; at += step) {
			const date = new Date(at);
			const isDay = at % day === 0;
			marks.push([at, isDay || step >= day ? `${date.getUTCDate()} ${months[date.getUTCMonth()]}` : utc(at).slice(11, step < 6e4 ? 19 : 16)]);
		}
		return marks;
	}
	const every = [1, 3, 6, 12, 24, 60, 120, 600, 1200].find(size => (to - from) / (size * 30.4 * day) <= n) || 12000;
	const first = new Date(from);
	for (let month = Math.ceil((first.getUTCFullYear() * 12 + first.getUTCMonth() + 1) / every) * every; ; month += every) {
		const at = Date.UTC(Math.floor(month / 12), month % 12);
		if (!(at <= to)) return marks;
		marks.push([at, month % 12 === 0 ? String(Math.floor(month / 12)) : months[month % 12] + (every >= 12 ? " " + Math.floor(month / 12) : "")]);
	}
}

// axis draws the segments of both tiers over time. Left and right move from bin to bin.
function axis(d) {
	const a = d.axis;
	const readout = h("p", {class: "readout", "aria-live": "polite"});
	const svg = s("svg", {role: "img", tabindex: "0", "aria-label": `Bytes over time, from ${utc(a.from, 16)} to ${utc(a.from + a.bins * a.step, 16)} UTC. Use the arrow keys to read each part.`});
	const state = new Map(a.compacted.map(bin => [bin.at, bin]));
	const all = new Map(a.originals.map(bin => [bin.at, bin]));
	const lanes = [
		{name: "All messages", top: 20, height: 104, bins: a.originals.map(bin => {
			const fresh = bin.messages ? (bin.new || 0) / bin.messages : 0;
			const kept = state.get(bin.at);
			const live = Math.min(1 - fresh, kept && bin.messages ? kept.live / bin.messages : 0);
			return {at: bin.at, bytes: bin.bytes, parts: [["live", live], ["dead", 1 - live - fresh], ["fresh", fresh]]};
		})},
		{name: "Compacted", top: 152, height: 72, bins: a.compacted.map(bin => {
			const live = bin.bytes ? bin.live_bytes / bin.bytes : 0;
			return {at: bin.at, bytes: bin.bytes, parts: [["live", live], ["dead", 1 - live]]};
		})},
	];
	const pick = s("rect", {class: "pick", y: 14, height: 212, visibility: "hidden"});
	let marks = {runs: [], groups: []};
	const span = {36e5: "an hour", 864e5: "a day", 6048e5: "a week"}[a.step] || "in " + (a.step < 6e4 ? plural(a.step / 1e3, "second") : a.step < 36e5 ? plural(a.step / 6e4, "minute") : a.step < 864e5 ? plural(a.step / 36e5, "hour") : plural(a.step / 864e5, "day"));
	let picked = -1, width = 0;
	const show = bin => {
		picked = Math.max(0, Math.min(a.bins - 1, bin));
		const from = a.from + picked * a.step, digits = a.step < 6e4 ? 19 : a.step < 864e5 ? 16 : 10;
		const original = all.get(picked), kept = state.get(picked);
		pick.setAttribute("visibility", "visible");
		pick.setAttribute("x", picked * width / a.bins);
		pick.setAttribute("width", Math.max(2, width / a.bins));
		const about = d.originals.segments > 100 ? "about " : "";
		readout.replaceChildren(h("b", null, utc(from, digits), " – ", utc(from + a.step, digits), " UTC"), h("br"),
			original ? `${messages(original.messages)} in ${about}${plural(original.segments, "segment")}, ${bytes(original.bytes)}.` : "No original messages.", " ",
			kept ? `Of these times, the state keeps ${short(kept.live)} in ${bytes(kept.live_bytes || 0)}` + (kept.messages > kept.live ? `; ${percent(1 - kept.live / kept.messages)} of the compacted rows were replaced.` : ".") : "");
	};
	const binAt = event => Math.floor((event.clientX - svg.getBoundingClientRect().left) / width * a.bins);
	const draw = () => {
		width = svg.clientWidth || 600;
		const x = at => (at - a.from) / (a.bins * a.step) * width;
		const step = width / a.bins, gap = step > 5 ? 1.5 : step > 2.5 ? .5 : 0;
		const parts = [];
		for (const [at, label] of ticks(a.from, a.from + a.bins * a.step, Math.floor(width / 95))) {
			parts.push(s("line", {class: "grid", x1: x(at), x2: x(at), y1: 14, y2: 228}));
			if (x(at) < width - 30) parts.push(s("text", {x: x(at), y: 251}, label));
		}
		for (const lane of lanes) {
			const most = Math.max(1, ...lane.bins.map(bin => bin.bytes)), base = lane.top + lane.height;
			for (const bin of lane.bins) {
				const height = Math.max(2, bin.bytes / most * (lane.height - 14));
				let y = base;
				for (const [kind, share] of bin.parts) {
					if (share < .001) continue;
					y -= share * height;
					parts.push(s("rect", {class: kind, x: bin.at * step, width: Math.max(1, step - gap), y, height: share * height}));
				}
			}
			parts.push(s("line", {class: "grid", x1: 0, x2: width, y1: base + .5, y2: base + .5}));
			parts.push(s("text", {class: "lane", x: 0, y: lane.top - 8}, lane.name), s("text", {x: width, y: lane.top - 8, "text-anchor": "end"}, lane.bins.length ? `up to ${bytes(most)} ${span}` : "none"));
		}
		if (a.open) parts.push(s("rect", {class: "hidden", x: x(a.open), width: Math.max(3, width - x(a.open)), y: 14, height: 212}));
		if (a.horizon) {
			const at = Math.min(width - 1, x(a.horizon));
			parts.push(s("line", {class: "horizon", x1: at, x2: at, y1: 14, y2: 226}));
		}
		const inside = at => Math.max(3, Math.min(width - 3, x(at)));
		for (const run of marks.runs) parts.push(s("path", {class: "run", d: `M${inside(Date.parse(run.time))} 229v6`}));
		for (const g of marks.groups) {
			if (g.time) parts.push(s("path", {class: "group", d: `M${inside(g.time)} 228l-5 8h10z`}, s("title", null, `The group ${plain(g.name)} is here`)));
		}
		svg.replaceChildren(...parts, pick);
		if (picked >= 0) show(picked);
	};
	svg.addEventListener("pointermove", event => show(binAt(event)));
	svg.addEventListener("click", event => { location.hash = topicLink(d.topic, "/messages?order=oldest&from=" + encodeURIComponent(new Date(a.from + binAt(event) * a.step).toISOString())); });
	svg.addEventListener("focus", () => picked < 0 && show(a.bins - 1));
	svg.addEventListener("keydown", event => {
		if (picked < 0) picked = a.bins;
		const move = {ArrowLeft: picked - 1, ArrowRight: picked + 1, Home: 0, End: a.bins - 1}[event.key];
		if (move === undefined) return;
		event.preventDefault();
		show(move);
	});
	const observer = new ResizeObserver(draw);
	observer.observe(svg);
	leaving.signal.addEventListener("abort", () => observer.disconnect());
	readout.append(frozen ? "Point at a part to read it." : "Point at a part to read it, and click to see its messages.");
	const key = (kind, text) => h("span", null, h("i", {class: kind}), text);
	const keys = h("div", {class: "key"}, key("live", "in the latest state"), key("dead", "replaced or deleted"), d.new_messages > 0 && key("fresh", "not compacted yet"),
				a.open > 0 && key("shade", "hidden by an open transaction"), a.horizon > 0 && key("edge", "horizon: compacted up to here"));
	const section = h("section", {class: "card section"}, h("header", null, h("h2", null, "Segments over time"), keys), h("div", {class: "axis"}, svg, readout));
	// mark shows where compactions and groups are, which is known later.
	return [section, activity => {
		marks = activity;
		if (activity.runs.length) keys.append(key("run", "compaction"));
		if (activity.groups.length) keys.append(key("group", "group of workers"));
		draw();
	}];
}

function runsTable(activity) {
	const rows = activity.runs.map(run => h("tr", null,
		h("td", {class: "even"}, time(Date.parse(run.time))),
		h("td", {class: "right"}, short(run.rows.in)), h("td", {class: "right"}, short(run.rows.kept)), h("td", {class: "right"}, short(run.rows.superseded)), h("td", {class: "right"}, short(run.rows.deleted)),
		h("td", {class: "right"}, short(run.older.superseded + run.older.deleted + run.older.expired)), h("td", {class: "right even"}, bytes(run.bytes))));
	const head = (name, right = true) => h("th", {scope: "col", class: right && "right"}, name);
	return h("section", {class: "card section"},
		h("header", null, h("h2", null, "Compactions"), h("span", {class: "soft"}, "since ", time(Date.parse(activity.runs_since)))),
		rows.length === 0 ? h("p", {class: "empty"}, "There were none.") :
			h("div", {class: "table"}, h("table", null, h("thead", null, h("tr", null, head("When", false), head("Messages"), head("Kept"), head("Replaced"), head("Deleted"), head("Of older ones replaced"), head("Compacted size"))), h("tbody", null, rows))));
}

// cyclesTable shows the last cycles that had work or failed.
function cyclesTable({cycles}) {
	if (!cycles) return null;
	const head = (name, right = true) => h("th", {scope: "col", class: right && "right"}, name);
	const result = c => c.cause ? [pill("failing"), " ", plain(c.cause), c.until && h("span", {class: "soft"}, ", last ", time(Date.parse(c.until)))] : pill("ok");
	return h("section", {class: "card section cycles"}, h("header", null, h("h2", null, "Recent cycles"), h("span", {class: "soft"}, "without idle ones")),
		h("div", {class: "table"}, h("table", null, h("thead", null, h("tr", null, head("When", false), head("Result", false), head("Added"), head("Rows"), head("Requests"), head("Seconds"))),
			h("tbody", null, cycles.map(c => h("tr", null, h("td", {class: "even"}, time(Date.parse(c.at))), h("td", null, result(c)),
				h("td", {class: "right"}, short(c.added)), h("td", {class: "right"}, c.rows == null ? "" : short(c.rows)),
				h("td", {class: "right"}, count(c.requests.gets + c.requests.puts)), h("td", {class: "right"}, c.seconds.toFixed(2))))))));
}

// firstRows shows a few rows, with a link to the others.
function firstRows(name) {
	const section = h("div");
	if (frozen) return section;
	get("api/messages", {topic: name, view: "rows"}).then(page => page.messages.length && section.append(h("section", {class: "card section"},
		h("header", null, h("h2", null, "Latest rows"), h("a", {href: topicLink(name, "/rows")}, "All rows")), grid(name, page.messages.slice(0, 6)))),
	error => section.append(problem(error, "The rows cannot be read") || ""));
	return section;
}

function groupsTable(activity) {
	if (activity.groups.length === 0) return null;
	const head = (name, right = true) => h("th", {scope: "col", class: right && "right"}, name);
	return h("section", {class: "card section"}, h("header", null, h("h2", null, "Groups of workers")),
		h("div", {class: "table"}, h("table", null, h("thead", null, h("tr", null, head("Group", false), head("Behind"), head("Unfinished"), head("Dead letters"), head("Saved"))),
			h("tbody", null, activity.groups.map(g => h("tr", null, h("td", null, plain(g.name)),
				h("td", {class: "right even"}, g.behind ? [plural(g.behind, "entry", "entries"), g.time ? h("span", {class: "soft"}, ", from ", time(g.time)) : ""] : "0"), h("td", {class: "right"}, count(g.unfinished)),
				h("td", {class: "right"}, g.letters ? h("a", {href: topicLink(g.letter_topic, "/messages")}, count(g.letters)) : "0"),
				h("td", {class: "right even"}, time(Date.parse(g.saved)))))))));
}

async function showTopic(name) {
	document.title = plain(name) + " – Ledgerfold";
	const known = list.known.get(name);
	const later = h("div"), notes = h("div"), tables = h("div");
	let answered = wrong(null, null);
	main.replaceChildren(...topicHead(name, "overview", known && known.health), h("p", {class: "loading"}, "Reading the topic…"));
	try {
		const health = get("api/health", {topic: name});
		health.catch(() => {}); // it is awaited below
		const d = await get("api/topic", {topic: name});
		const [chart, mark] = d.axis.bins ? axis(d) : [h("p", {class: "card section empty"}, "There are no messages yet."), () => {}];
		main.replaceChildren(...topicHead(name, "overview", known && known.health), answers(d, answered), notes, firstRows(name), tables, chart, later);
		const state = await health;
		list.known.set(name, {...d, ...state});
		main.replaceChildren(...topicHead(name, "overview", state.health), ...[...main.children].slice(3));
		const all = state.notes || [];
		const next = wrong(d, state);
		answered.replaceWith(next);
		main.querySelector(".answers .cost").replaceWith(cost({...d, ...state}));
		notes.replaceChildren(...all.filter(n => n.level !== "new").map(noteBox));
		tables.replaceChildren(...tablePanels(state), ...(state.audits || []).map(text => h("p", {class: "soft"}, text)));
		say(plain(name) + ": " + [...main.querySelectorAll(".answers > div")].map(part => part.textContent).join(" "));
		later.replaceChildren(h("p", {class: "loading"}, "Reading past compactions…"));
		const activity = await get("api/activity", {topic: name});
		mark(activity);
		const letters = activity.groups.filter(g => g.letters).map(g => noteBox({level: "wait", title: `The group ${g.name} has ${plural(g.letters, "dead letter")}`, text: "Its workers could not process these messages. To list them:", command: g.command}));
		later.replaceChildren(...[...letters, ...all.filter(n => n.level === "new").map(noteBox), sourcesTable(state), cyclesTable(state), groupsTable(activity), runsTable(activity)].filter(Boolean),
			h("section", {class: "card section"}, h("header", null, h("h2", null, "Settings"), h("span", {class: "soft"}, "Change them with ", h("code", null, "compact set"))),
				h("div", {class: "settings"}, d.settings.filter(text => text !== "publish=false") // a sync publishes without it
					.map(text => h("code", null, plain(text))))));
	} catch (error) {
		const box = problem(error, "This topic cannot be read");
		if (box) {
			main.querySelectorAll(".loading").forEach(element => element.remove());
			main.append(box);
		}
	}
}

// ---- Messages ----

// json returns the elements of a JSON text, with line breaks and colours, or null if it is none. It changes
// no digit: numbers in JavaScript are less exact than those of JSON.
function json(text) {
	if (!/^\s*[[{]/.test(text) || text.length > 500000) return null;
	// Tables also read a byte order mark, NaN and the infinities.
	const strict = text.trimStart().replace(/"(?:[^"\\]|\\.)*"|(NaN|-?Infinity)/gs, (token, word) => word ? "[]" : token);
	try { JSON.parse(strict); } catch { return null; }
	const out = [];
	let depth = 0, buffer = "";
	const put = (kind, token) => {
		if (buffer) out.push(buffer);
		buffer = "";
		out.push(h("span", {class: kind}, plain(token)));
	};
	const line = () => { buffer += "\n" + "  ".repeat(depth); };
	for (const match of text.matchAll(/("(?:[^"\\]|\\.)*")(\s*:)?|-?\d[\d.eE+-]*|NaN|-?Infinity|true|false|null|[[\]{}]|,/gs)) {
		const token = match[0];
		if (match[1]) {
			put(match[2] ? "p" : "s", match[1]);
			if (match[2]) buffer += ": ";
		} else if (token === "{" || token === "[") {
			const next = text.slice(match.index + 1).match(/^\s*(.)/s)[1];
			buffer += token;
			if (next !== "}" && next !== "]") { depth++; line(); } else depth += 1, buffer += "";
		} else if (token === "}" || token === "]") {
			depth--;
			if (!/[[{]$/.test(buffer)) line();
			buffer += token;
		} else if (token === ",") {
			buffer += ",";
			line();
		} else put(/[a-z]/.test(token[0]) ? "w" : "n", token);
	}
	return [...out, buffer];
}

const binary = value => Uint8Array.from(atob(value.binary), c => c.charCodeAt(0));

// hex shows bytes as hexadecimal numbers, with their characters beside them.
function hex(list) {
	const rows = [];
	for (let at = 0; at < list.length; at += 16) {
		const row = [...list.slice(at, at + 16)];
		rows.push(at.toString(16).padStart(6, "0") + "  " + row.map(b => b.toString(16).padStart(2, "0")).join(" ").padEnd(49) + row.map(b => b > 31 && b < 127 ? String.fromCharCode(b) : "·").join(""));
	}
	return rows.join("\n");
}

// brief shows a key or a value in a line. Null, empty, text and bytes look different.
function brief(value, none, most = 300) {
	if (!value) return none;
	if (value.size === 0) return h("span", {class: "tag"}, "empty");
	if (value.binary) return [h("span", {class: "tag"}, bytes(value.size)), " " + [...binary(value).slice(0, 24)].map(b => b.toString(16).padStart(2, "0")).join(" ")];
	return plain(value.text.slice(0, most));
}

function whole(value) {
	if (value.binary) return h("pre", {class: "value hex", tabindex: "0"}, hex(binary(value)));
	return h("pre", {class: "value", tabindex: "0"}, json(value.text) || plain(value.text));
}

const gone = () => h("span", {class: "tag gone"}, "deleted");
const noValue = m => m.tombstone ? gone() : h("span", {class: "tag"}, "null");

function messageDetail(name, m) {
	const fields = h("dl", {class: "fields"});
	const field = (title, value) => value != null && value !== "" && fields.append(h("dt", null, title), h("dd", null, value));
	field("Position", m.position);
	field("Published", utc(m.time, 23) + " UTC");
	field("Event time", m.event_time != null ? utc(m.event_time, 23) + " UTC" : null);
	field("Key", brief(m.key, null, 5000));
	field("Producer", m.producer && plain(m.producer) + (m.sequence ? ", sequence " + m.sequence : ""));
	field("Transaction", m.txn);
	for (const p of m.properties || []) field(plain(p.key), brief(p.value, h("span", {class: "tag"}, "null"), 5000));
	field("Value", m.value && m.value.size ? bytes(m.value.size) : null);
	const value = h("div");
	const show = m => value.replaceChildren(m.tombstone ? h("p", {class: "soft"}, "This message deletes its key.") : !m.value ? h("p", {class: "soft"}, "The value is null.") : m.value.size === 0 ? h("p", {class: "soft"}, "The value is empty.") : whole(m.value));
	show(m);
	if (m.value && m.value.is_cut) {
		get("api/message", {topic: name, at: m.position}).then(full => {
			if (!full) return;
			show(full);
			if (full.value.is_cut) value.append(h("p", {class: "soft"}, `These are the first ${bytes(4 << 20)} of ${bytes(full.value.size)}.`));
		}, error => value.append(problem(error, "The rest of the value cannot be read") || ""));
	}
	return [fields, value, m.key && !m.key.is_cut && !m.key.binary && h("p", null, h("a", {href: topicLink(name, "/messages?" + new URLSearchParams({key: m.key.text}))}, "All messages of this key"), " · ", h("a", {href: historyLink(name, m)}, "Its changes, field by field"))];
}

function messageRow(name, m) {
	let more = null;
	const button = h("button", {type: "button", class: "plain", "aria-expanded": "false"}, m.tombstone && !(m.value && m.value.size) ? gone() : brief(m.value, noValue(m)));
	const row = h("tr", {class: "row", click: event => {
		if (String(getSelection()) && event.target !== button) return;
		if (more) more.remove();
		more = more ? null : h("tr", {class: "more"}, h("td", {colspan: 4}, messageDetail(name, m)));
		if (more) row.after(more);
		row.classList.toggle("is-open", !!more);
		button.setAttribute("aria-expanded", String(!!more));
	}},
	h("td", {class: "k"}, brief(m.key, h("span", {class: "tag"}, "no key"))),
	h("td", {class: "v"}, button),
	h("td", {class: "at even"}, utc(m.time)),
	h("td", {class: "p"}, m.position));
	return row;
}

// searchForm makes a form whose fields become the parameters of a tab.
function searchForm(name, tab, ...fields) {
	return h("form", {class: "filters of-" + tab, submit: event => {
		event.preventDefault();
		const next = new URLSearchParams([...new FormData(event.target)].filter(([, value]) => value !== ""));
		location.hash = topicLink(name, "/" + tab + (next.size ? "?" + next : ""));
	}}, fields);
}

// searchField returns what makes the fields of a searchForm, with the values that some parameters have.
const searchField = parameters => (field, title, placeholder) =>
	h("label", null, h("span", null, title), h("input", {type: "search", name: field, value: parameters.get(field) || "", placeholder, autocomplete: "off", spellcheck: "false"}));

async function showMessages(name, parameters) {
	document.title = plain(name) + ", messages – Ledgerfold";
	const known = list.known.get(name);
	if (frozen) {
		main.replaceChildren(...topicHead(name, "messages", known && known.health), h("div", {class: "card empty"}, "A report has no messages. To look at them, type:", h("br"), h("code", null, "compact console")));
		return;
	}
	const is = (field, value) => (parameters.get(field) || "") === value;
	const choice = (field, options) => h("div", {class: "choice", role: "radiogroup"}, options.map(([value, text]) =>
		h("label", null, h("input", {type: "radio", name: field, value, checked: is(field, value), change: () => form.requestSubmit()}), h("span", null, text))));
	const input = searchField(parameters);
	const form = searchForm(name, "messages", choice("view", [["", "All messages"], ["latest", "Latest state"]]),
	input("key", "Key", "order-7, or order-*"), input("text", "Text in the value", "any case"), input("from", "From", "time, 2h, or position 3:0"),
	choice("order", [["", "Newest"], ["oldest", "Oldest"]]), h("button", {class: "main"}, "Search"));
	const body = h("tbody"), foot = h("div", {class: "foot"});
	main.replaceChildren(...topicHead(name, "messages", known && known.health), form,
		h("div", {class: "card"}, h("table", {class: "messages"}, h("thead", null, h("tr", null, h("th", {scope: "col", class: "k"}, "Key"), h("th", {scope: "col"}, "Value"), h("th", {scope: "col", class: "at"}, "Published, UTC"), h("th", {scope: "col", class: "p"}, "Position"))), body), foot));

	const query = Object.fromEntries(parameters);
	if (query.key && query.key.endsWith("*")) {
		query.key = query.key.slice(0, -1);
		query.prefix = "1";
	}
	let found = 0, looked = 0;
	const load = async next => {
		foot.replaceChildren("Searching…");
		try {
			const page = await get("api/messages", next ? {...query, topic: name, next} : {...query, topic: name});
			body.append(...page.messages.map(m => messageRow(name, m)));
			found += page.messages.length;
			looked += page.looked;
			const far = page.looked_to ? ` It looked at ${short(looked)} so far, ${is("order", "oldest") ? "up" : "back"} to ${utc(page.looked_to)} UTC.` : "";
			const isSearch = query.key != null || query.text != null;
			const text = found ? plural(found, "message") + (page.more ? "." : ", and no more.") : page.more ? "Nothing found yet." : isSearch || query.from ? "No message fits." : "There are no messages yet.";
			foot.replaceChildren(text + (isSearch && page.more ? far : ""), page.more ? h("button", {type: "button", click: () => load(page.next)}, isSearch ? "Search on" : "Show more") : "");
			say(text);
		} catch (error) {
			const box = problem(error, "The search has failed");
			if (box) foot.replaceChildren(box);
		}
	};
	await load();
}

// ---- Rows ----

// members returns the members of the JSON object of a message, as a Map from names to JSON texts. Like json, it changes no digit. Another
// value is the one member "value". Of a value that was cut, the last member ends with "…".
function members(m) {
	const found = new Map();
	if (!m.value || m.tombstone) return found;
	const text = m.value.text || "";
	if (!/^\s*\{\s*["}]/.test(text)) return found.set("value", JSON.stringify(m.value.binary ? bytes(m.value.size) + " of binary data" : text));
	let depth = 0, name = null, from = 0;
	for (const {0: token, index} of text.matchAll(/"(?:[^"\\]|\\.)*"?|[[\]{},:]/gs)) {
		if (depth === 1 && name === null && token[0] === '"') name = unquote(token);
		else if (depth === 1 && token === ":") from = index + 1;
		else if (depth === 1 && name !== null && (token === "," || token === "}")) {
			found.set(name, text.slice(from, index).trim());
			name = null;
		}
		if (token === "{" || token === "[") depth++;
		else if (token === "}" || token === "]") depth--;
	}
	if (name !== null && from > 0) found.set(name, text.slice(from).trim() + "…");
	return found;
}

function unquote(token) {
	try { return JSON.parse(token); } catch { return token; }
}

// gridCell shows the JSON text of a member. was is its earlier text, null if it had none, or undefined if it has not changed.
function gridCell(text, was) {
	const shown = json => json === undefined ? "" : json[0] === '"' ? unquote(json) : json;
	const kinds = [text === "null" && "soft", /^-?\d/.test(text) && "right", was !== undefined && "changed"];
	const title = was === undefined ? shown(text).length > 30 && shown(text).slice(0, 1000) : "was " + (was === null ? "missing" : shown(was).slice(0, 1000));
	const content = plain(shown(text).slice(0, 200));
	return h("td", {class: kinds.filter(Boolean).join(" ") || null, title: title && plain(title)}, was === undefined ? content : h("mark", null, content || "–"));
}

const hasTextKey = m => m.key && !m.key.is_cut && !m.key.binary && m.key.size > 0;
const historyLink = (name, m) => topicLink(name, "/rows?" + new URLSearchParams({key: m.key.text}));

// changes returns, for the rows of one key with the newest first, a Map from each changed member to its earlier text, or to null if it had
// none. With isPartial, a row that lacks a member leaves it as it was.
function changes(list, rows, isPartial) {
	const all = [];
	let state = null;
	for (let i = rows.length - 1; i >= 0; i--) {
		all[i] = new Map();
		const next = list[i].tombstone ? null : new Map([...isPartial && state || [], ...rows[i]]);
		for (const name of state && next ? new Set([...state.keys(), ...next.keys()]) : []) {
			if (state.get(name) !== next.get(name)) all[i].set(name, state.get(name) ?? null);
		}
		state = next;
	}
	return all;
}

// grid shows messages with a column for each member. history is missing, or says how the messages of one key are compared.
function grid(name, list, history) {
	const most = 200; // columns
	const rows = list.map(members);
	const all = [...new Set(rows.flatMap(row => [...row.keys()]))], names = all.slice(0, most);
	const changed = history ? changes(list, rows, history.isPartial) : [];
	const isNumeric = column => rows.some(row => /^-?\d/.test(row.get(column)));
	const first = m => history ? [h("td", {class: "even soft"}, utc(m.time)), h("td", {class: "soft"}, m.position)] :
		h("td", null, hasTextKey(m) ? h("a", {href: historyLink(name, m), title: "Show the history of this key"}, brief(m.key)) : brief(m.key, h("span", {class: "tag"}, "no key")));
	const head = (text, right) => h("th", {scope: "col", class: right && "right"}, text);
	return h("div", {class: "table", tabindex: "0"}, h("table", {class: "grid"},
		h("thead", null, h("tr", null, history ? [head("Published, UTC"), head("Position")] : head("Key"), names.map(column => head(plain(column), isNumeric(column))),
			all.length > most && head(`and ${count(all.length - most)} more`))),
		h("tbody", null, list.map((m, i) => h("tr", null, first(m),
			m.tombstone ? h("td", {colspan: Math.max(1, names.length)}, gone()) : names.map(column => gridCell(rows[i].get(column), changed[i]?.get(column))))))));
}

async function showRows(name, parameters) {
	document.title = plain(name) + ", rows – Ledgerfold";
	const head = topicHead(name, "rows", list.known.get(name)?.health);
	if (frozen) {
		main.replaceChildren(...head, h("div", {class: "card empty"}, "A report has no rows. To look at them, type:", h("br"), h("code", null, "compact console")));
		return;
	}
	const key = parameters.get("key"), text = parameters.get("text");
	const input = searchField(parameters);
	const form = searchForm(name, "rows", input("key", "History of a key", "order-7"), key === null && input("text", "Text in the row", "any case"), h("button", {class: "main"}, "Search"));
	const body = h("div"), foot = h("div", {class: "foot"});
	main.replaceChildren(...head, form, h("div", {class: "card"}, body, foot));
	const query = key !== null ? {topic: name, key} : {topic: name, view: "rows", ...text && {text}};
	const found = [];
	const load = async next => {
		foot.replaceChildren("Searching…");
		try {
			const [page, topic] = await Promise.all([get("api/messages", next ? {...query, next} : query), key !== null && get("api/topic", {topic: name})]);
			found.push(...page.messages);
			body.replaceChildren(found.length ? grid(name, found, topic && {isPartial: topic.settings.includes("fold=partial")}) : "");
			const sum = found.length ? plural(found.length, topic ? "message" : "row") + ", the newest first." + (topic ? " Changed fields are marked." : "") : page.more ? "Nothing found yet." : "There are none.";
			foot.replaceChildren(sum, page.more ? h("button", {type: "button", click: () => load(page.next)}, "Show more") : "");
			say(sum);
		} catch (error) {
			const box = problem(error, "The rows cannot be read");
			if (box) foot.replaceChildren(box);
		}
	};
	await load();
}

// ---- Views ----

function show() {
	leaving.abort();
	leaving = new AbortController();
	const [path, search] = location.hash.slice(1).split(/\?(.*)/s);
	let [, kind, name, tab] = path.split("/");
	if (!kind && frozen && frozen.list.topics.length === 1) [kind, name] = ["topic", encodeURIComponent(frozen.list.topics[0])];
	scrollTo(0, 0);
	if (kind === "topic" && tab === "messages") showMessages(decodeURIComponent(name), new URLSearchParams(search));
	else if (kind === "topic" && tab === "rows") showRows(decodeURIComponent(name), new URLSearchParams(search));
	else if (kind === "topic") showTopic(decodeURIComponent(name));
	else showTopics();
}

addEventListener("hashchange", () => { show(); main.focus({preventScroll: true}); });
addEventListener("keydown", event => {
	const isTyping = event.target.matches("input, select, textarea");
	if (event.key === "/" && !isTyping) {
		const field = document.querySelector("#find, .filters input[name=text]");
		if (field) { event.preventDefault(); field.focus(); }
	} else if (event.key === "Escape" && !isTyping && location.hash.length > 2) location.hash = "#/";
	else if ((event.key === "ArrowDown" || event.key === "ArrowUp") && !event.target.matches("svg, input[type=radio]")) {
		const stops = [...document.querySelectorAll(".topics a.name, .messages button.plain")];
		const at = stops.indexOf(document.activeElement) + (event.key === "ArrowDown" ? 1 : -1);
		if (stops[at] && (at > 0 || document.activeElement === stops[1] || event.target.id === "find")) { event.preventDefault(); stops[at].focus(); }
	}
});
show();
