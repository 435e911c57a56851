//! The shapes that the replies of learners' nodes must have.

use quipu_harness::history::Workload;
use quipu_maelstrom::ReplyShape;
use quipu_node::{ChangeKind, KvRequest, LogRequest, Request};

/// The shape of a successful reply.
pub fn shape_of(workload: Workload, request: &Request) -> ReplyShape {
    match request {
        Request::Echo(_) => ReplyShape::Echo,
        Request::Generate => ReplyShape::Generate,
        Request::Topology(_) => ReplyShape::Topology,
        Request::Broadcast(_) => ReplyShape::Broadcast,
        Request::AddElement(_) if workload == Workload::OrSet => {
            ReplyShape::Changed(ChangeKind::Add)
        }
        Request::Add(_) | Request::AddElement(_) | Request::Custom { .. } => ReplyShape::Add,
        Request::RemoveElement(_) => ReplyShape::Changed(ChangeKind::Remove),
        Request::Write { .. } => ReplyShape::Changed(ChangeKind::Write),
        Request::Insert { .. } => ReplyShape::Insert,
        Request::Delete { .. } => ReplyShape::Delete,
        Request::AddItem { .. } => ReplyShape::Changed(ChangeKind::AddItem),
        Request::SetQuantity { .. } => ReplyShape::Changed(ChangeKind::SetQuantity),
        Request::RemoveItem(_) => ReplyShape::Changed(ChangeKind::RemoveItem),
        Request::Checkout => ReplyShape::Changed(ChangeKind::Checkout),
        Request::Kv(KvRequest::Read { .. }) => ReplyShape::ReadKey,
        Request::Kv(KvRequest::Write { .. }) => ReplyShape::WriteKey,
        Request::Kv(KvRequest::CompareAndSwap { .. }) => ReplyShape::SwapKey,
        Request::Kv(KvRequest::Timestamp) => ReplyShape::Timestamp,
        Request::Log(LogRequest::Send { .. }) => ReplyShape::Send,
        Request::Log(LogRequest::Poll { .. }) => ReplyShape::Poll,
        Request::Log(LogRequest::CommitOffsets { .. }) => ReplyShape::CommitOffsets,
        Request::Log(LogRequest::ListCommittedOffsets { .. }) => ReplyShape::ListCommittedOffsets,
        Request::Transact(_) if workload == Workload::TxnListAppend => ReplyShape::TransactLists,
        Request::Transact(_) => ReplyShape::TransactRegisters,
        Request::Read => match workload {
            Workload::Broadcast => ReplyShape::ReadMessages,
            Workload::GSet | Workload::OrSet => ReplyShape::ReadElements,
            Workload::MvRegister => ReplyShape::ReadSiblings,
            Workload::Text => ReplyShape::ReadText,
            Workload::Cart => ReplyShape::ReadLines,
            _ => ReplyShape::ReadCounter,
        },
    }
}
