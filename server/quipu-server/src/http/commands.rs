//! `/v1/commands`: any command of the server, except those that only send push messages, such as `SUBSCRIBE`.

use axum::http::{Method, StatusCode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::endpoint::{Endpoint, HttpCall, Json};
use super::json::{Reply, Text};
use super::problem::{Problem, TOO_LARGE_FOR_JSON};
use crate::net::resp::encode;

/// A command, such as `["INCR", "x"]`, or a list of commands.
#[derive(Deserialize, JsonSchema)]
#[serde(
    untagged,
    expecting = "expected a command such as [\"INCR\", \"x\"], or a list of commands"
)]
pub(super) enum Commands {
    One(Vec<Text>),
    Several(Vec<Vec<Text>>),
}

/// The result of the command, or a list of results.
#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
pub(super) enum Results {
    One(Outcome),
    Several(Vec<Outcome>),
}

/// The result of a command. In a list, it can be an error.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum Outcome {
    Result(#[schemars(with = "Value")] Reply),
    Error(String),
}

pub(super) fn endpoint() -> Endpoint {
    let about =
        "Execute a command, or a batch of commands. MULTI and EXEC make the batch a transaction.";
    Endpoint::new(Method::POST, "/v1/commands", about, execute)
}

async fn execute(call: HttpCall, commands: Commands) -> Result<Json<Results>, Problem> {
    call.reject_idempotency_key()?;
    let is_empty = match &commands {
        Commands::One(args) => args.is_empty(),
        Commands::Several(several) => several.iter().any(Vec::is_empty),
    };
    if is_empty {
        let hint = "send a command such as `[\"INCR\", \"x\"]`";
        return Err(Problem::new(
            StatusCode::BAD_REQUEST,
            "a command is empty",
            hint,
        ));
    }

    let several = match commands {
        Commands::One(args) => {
            let reply = call
                .run(&args.iter().map(|arg| &arg.0[..]).collect::<Vec<_>>())
                .await?;
            return Ok(Json(Results::One(Outcome::Result(reply))));
        }
        Commands::Several(several) => several,
    };

    let input = several.iter().flat_map(|args| encode(args));
    let mut results: Vec<Outcome> = call
        .caller
        .run(input.collect())
        .await
        .into_iter()
        .map(outcome)
        .collect();
    if matches!(&results[..], [Outcome::Error(error)] if error == TOO_LARGE_FOR_JSON) {
        return Err(Problem::of_reply(TOO_LARGE_FOR_JSON));
    }

    // Replies are missing if a command such as `QUIT` has ended the pipeline.
    results.resize_with(several.len(), || {
        Outcome::Error("ERR this command was not executed".to_owned())
    });
    Ok(Json(Results::Several(results)))
}

fn outcome(reply: Reply) -> Outcome {
    match reply {
        Reply::Error(error) => Outcome::Error(error),
        reply => Outcome::Result(reply),
    }
}
