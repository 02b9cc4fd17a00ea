mod golden;
mod wallet;
