//! Harmless background work that can be added to the program of any project.

use quipu_lessons::task::Language;

/// Work that a node does five times a second.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Habit {
    None,
    Logs,
    /// It sends each peer a message, which the peer ignores.
    Heartbeats,
    /// It writes one key and reads three others. The algorithm uses none of them.
    Polls,
}

impl Habit {
    pub(super) const ALL: [Self; 4] = [Self::None, Self::Logs, Self::Heartbeats, Self::Polls];

    /// Wraps the program's handler in one that also does this work.
    pub(super) fn add_to(self, source: &str, language: Language) -> String {
        if self == Self::None {
            return source.to_owned();
        }

        let (handler, renamed, wrapper) = match language {
            Language::Python => ("def node(", "def algorithm(", PYTHON),
            Language::JavaScript => ("function node(", "function algorithm(", JAVASCRIPT),
            Language::Go => ("func handle(", "func algorithm(", GO),
            Language::Rust => ("fn handle(", "fn algorithm(", RUST),
        };
        assert!(source.contains(handler), "no `{handler}` in:\n{source}");

        let state = if source.contains("Context<State>") {
            "State"
        } else {
            "()"
        };
        let wrapper = wrapper
            .replace("HABIT", &format!("\"{self:?}\""))
            .replace("STATE", state);
        source.replace(handler, renamed) + &wrapper
    }
}

const PYTHON: &str = r#"
import asyncio

async def node(event, cx):
    if event["type"] == "start":
        await asyncio.gather(algorithm(event, cx), habit(cx))
    elif event["type"] != "alive":
        await algorithm(event, cx)

async def habit(cx):
    while True:
        match HABIT:
            case "Logs":
                print("alive")
            case "Heartbeats":
                for peer in cx.peers:
                    cx.send(peer, {"type": "alive"})
            case "Polls":
                try:
                    await cx.write("alive-" + cx.me, cx.random())
                    await asyncio.gather(*(cx.read("other-" + name, 0) for name in cx.nodes))
                except ServiceError:
                    pass
        await cx.sleep(200)
"#;

const JAVASCRIPT: &str = r#"
async function node(event, cx) {
  if (event.type === "start") habit(cx);
  if (event.type !== "alive") await algorithm(event, cx);
}

async function habit(cx) {
  for (;;) {
    if (HABIT === "Logs") console.log("alive");
    if (HABIT === "Heartbeats") for (const peer of cx.peers) cx.send(peer, { type: "alive" });
    if (HABIT === "Polls") {
      try {
        await cx.write("alive-" + cx.me, cx.random());
        await Promise.all(cx.nodes.map((name) => cx.read("other-" + name, 0)));
      } catch {}
    }
    await cx.sleep(200);
  }
}
"#;

const GO: &str = r#"
func handle(cx *Context, event Event) error {
	if event.Type == "start" {
		go habit(cx, HABIT)
	}
	if event.Type == "alive" {
		return nil
	}
	return algorithm(cx, event)
}

func habit(cx *Context, name string) {
	for {
		switch name {
		case "Logs":
			println("alive")
		case "Heartbeats":
			for _, peer := range cx.Peers {
				cx.Send(peer, Body{"type": "alive"})
			}
		case "Polls":
			store := cx.KV("seq-kv")
			store.Write("alive-"+cx.Me, cx.Random())
			for _, node := range cx.Nodes {
				store.Read("other-"+node, new(int))
			}
		}
		cx.Sleep(200_000_000)
	}
}
"#;

const RUST: &str = r#"
async fn handle(cx: Context<STATE>, event: serde_json::Value) -> Result {
    if let Ok(known) = Event::deserialize(&event) {
        algorithm(cx.clone(), known).await?;
    }
    while event["type"] == "start" {
        match HABIT {
            "Logs" => eprintln!("alive"),
            "Heartbeats" => {
                for peer in cx.peers() {
                    cx.send(peer, json!({"type": "alive"}));
                }
            }
            _ => {
                let store = cx.kv("seq-kv");
                _ = store.write(format!("alive-{}", cx.me()), cx.random()).await;
                for node in cx.nodes() {
                    _ = store.read::<i64>(format!("other-{node}")).await;
                }
            }
        }
        cx.sleep(std::time::Duration::from_millis(200)).await;
    }
    Ok(())
}
"#;
